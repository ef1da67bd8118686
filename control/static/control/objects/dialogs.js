/* Opens and closes dialogs and the toolbar's menu. */

import { byId, element, on } from './console.js';

const MAX_LISTED = 20;

export const countText = (count, noun) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

export function addCounts(totals, counts) {
  for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count;
}

/** Adds failures to a dialog's list, which shows only the first few. */
export function listFailures(list, messages) {
  list.append(...messages.slice(0, MAX_LISTED - list.childElementCount).map((text) => element('li', {}, text)));
}

/** The first click of a double click can change a dialog's buttons, and the second must not answer a question unread. */
function ignoreSecondClick(event) {
  if (event.detail < 2 || !event.target.closest('.anvil-dialog-buttons')) return;
  event.preventDefault();
  event.stopPropagation();
}

export function listenForDialogs() {
  document.addEventListener('click', ignoreSecondClick, { capture: true });
  on('click', '[data-shows]', (button) => byId(button.dataset.shows).showModal());
  on('click', '[data-closes]', (button) => button.closest('dialog').close());
  const menu = byId('more-actions');
  if (!menu) return;
  document.addEventListener('click', (event) => {
    if (!menu.firstElementChild.contains(event.target)) menu.open = false;
  });
  menu.addEventListener('keydown', (event) => {
    if (event.key !== 'Escape') return;
    menu.open = false;
    menu.firstElementChild.focus();
  });
}
