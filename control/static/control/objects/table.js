/* Renders the tables of previews. Cell values are always inserted as text. */

import { element } from './elements.js';

export const MAX_ROWS = 500;
const MAX_COLUMNS = 100;

export const noticeOf = (text) => element('p', { class: 'anvil-subtle' }, text);

function summaryOf(columns, rows, hasMore) {
  const counted = rows === 1 ? '1 row is' : `${rows} rows are`;
  const sentences = [hasMore && rows > 1 ? `The first ${counted} shown.` : `${counted} shown.`];
  if (hasMore && rows <= 1) sentences.push('The next row is too long for a preview.');
  if (columns > MAX_COLUMNS) sentences.push(`The first ${MAX_COLUMNS} of ${columns} columns are shown.`);
  return sentences.join(' ');
}

/** Returns the elements for a table: a notice of how much is shown, its title lines, and the table itself. */
export function tablePreview({ titles = [], names, rows, hasMore }, label) {
  const cell = (text) => (text === null ? element('td', { class: 'anvil-subtle' }, 'null') : element('td', {}, text));
  const head = names.slice(0, MAX_COLUMNS).map((name) => element('th', { scope: 'col' }, name));
  const table = element(
    'table',
    { 'aria-label': label },
    element('thead', {}, element('tr', {}, ...head)),
    element('tbody', {}, ...rows.map((row) => element('tr', {}, ...row.slice(0, MAX_COLUMNS).map(cell)))),
  );
  const summary = noticeOf(summaryOf(names.length, rows.length, hasMore));
  return [summary, ...titles.map((title) => element('p', {}, title)), table];
}
