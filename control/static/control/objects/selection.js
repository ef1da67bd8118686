/* The checkboxes of a listing, and the bar of actions for the selected rows. */

import { byId, on } from './console.js';

const boxes = () => [...document.querySelectorAll('[data-selects]')];

export const selectedRows = () => boxes().filter((box) => box.checked).map((box) => box.closest('tr'));

/** Returns the object or folder that an element belongs to. Keys are URL-encoded, because HTML changes CR to LF. */
export function itemOf(node) {
  const { item, isFolder, version } = node.closest('[data-item]').dataset;
  const key = decodeURIComponent(item);
  return isFolder === undefined ? { key, version } : { folder: key };
}

export function updateSelectionBar() {
  if (!byId('selection-bar')) return;
  const count = selectedRows().length;
  byId('selection-bar').hidden = !count;
  byId('selection-count').textContent = `${count} selected`;
  const all = byId('select-all');
  if (!all) return;
  all.checked = count === boxes().length;
  all.indeterminate = count > 0 && !all.checked;
}

function select(range, checked) {
  for (const box of range) box.checked = checked;
  updateSelectionBar();
}

export function listenForSelection() {
  let previous;
  on('click', '#select-all', (all) => select(boxes(), all.checked));
  on('click', '#select-none', () => select(boxes(), false));
  on('click', '[data-selects]', (box, event) => {
    const ends = [box, event.shiftKey && previous?.isConnected ? previous : box].map((end) => boxes().indexOf(end));
    select(boxes().slice(Math.min(...ends), Math.max(...ends) + 1), box.checked);
    previous = box;
  });
  window.addEventListener('pageshow', updateSelectionBar);
}
