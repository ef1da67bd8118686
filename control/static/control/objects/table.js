/* Tables of previews: cells are texts, whatever stands in them. */

import { element } from './elements.js';

export const MAX_ROWS = 500;
export const MAX_COLUMNS = 100;

/** `rows`: of texts; null is shown as such. */
export function tableOf(names, rows, label) {
  const cell = (text) => (text === null ? element('td', { class: 'anvil-subtle' }, 'null') : element('td', {}, text));
  const head = names.map((name) => element('th', { scope: 'col' }, name));
  return element(
    'table',
    { 'aria-label': label },
    element('thead', {}, element('tr', {}, ...head)),
    element('tbody', {}, ...rows.map((row) => element('tr', {}, ...row.map(cell)))),
  );
}
