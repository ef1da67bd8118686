/* Fills in the sizes of the open folder and its subfolders. Opening a page counts one bounded step. The rest of a large
   folder is counted on request, and the tab remembers the result. */

import { askAt, byId, element, Refusal, sizeText } from './console.js';
import { addCounts } from './dialogs.js';
import { itemOf } from './selection.js';

const STORAGE_KEY = 'anvil-folder-sizes';
const REMEMBERED_PAGES = 10;
const REMEMBERED_MILLISECONDS = 3600 * 1000;
const KINDS = [
  { title: 'Current objects', listing: 'versions', count: 'objects', size: 'size' },
  { title: 'Old versions', listing: 'versions', count: 'old_versions', size: 'old_versions_size' },
  { title: 'Unfinished uploads', listing: 'uploads', count: 'uploads', size: 'uploads_size' },
];

export const forgetFolderSizes = () => sessionStorage.removeItem(STORAGE_KEY);
const remembered = () => JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '[]')
  .filter(({ started }) => Date.now() - started < REMEMBERED_MILLISECONDS);
const isPartial = (state) => Object.keys(state.pending).length > 0;

/** `pending` has the last key counted for each listing that is not complete. */
const newState = (id, folders) => (
  { id, folders, started: Date.now(), totals: folders.map(() => ({})), pending: { versions: '', uploads: '' }, denied: {} });

async function countStep(url, state) {
  for (const [listing, after] of Object.entries(state.pending)) {
    try {
      const result = await askAt(url, { folders: state.folders, after, uploads: listing === 'uploads' });
      result.totals.forEach((counts, index) => addCounts(state.totals[index], counts));
      if (result.next === null) delete state.pending[listing];
      else state.pending[listing] = result.next;
    } catch (error) {
      if (!(error instanceof Refusal) || after) throw error;
      state.denied[listing] = true;
      delete state.pending[listing];
    }
  }
  state.isLarge ||= isPartial(state);
  const others = remembered().filter(({ id }) => id !== state.id);
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify((state.isLarge ? [state, ...others] : others).slice(0, REMEMBERED_PAGES)));
}

function sizeOf(state, index, { listing, size }) {
  const [folder, last, bytes] = [state.folders[index], state.pending[listing], state.totals[index][size]];
  if (last === undefined) return sizeText(bytes ?? 0);
  if (last.startsWith(folder)) return `≥ ${sizeText(bytes ?? 0)}`;
  return bytes === undefined ? '' : sizeText(bytes);
}

function render(box, rows, state) {
  box.hidden = Boolean(state.denied.versions);
  if (box.hidden) return;
  box.querySelector('dl').replaceChildren(...KINDS.map((kind) => {
    const count = (state.totals[0][kind.count] ?? 0).toLocaleString('en');
    const text = state.denied[kind.listing] ? 'No access' : `${sizeOf(state, 0, kind)} (${count})`;
    const isLink = kind.listing === 'uploads' && state.totals[0].uploads;
    const value = isLink ? element('a', { href: box.dataset.unfinishedUrl, class: 'underline' }, text) : text;
    return element('div', {}, element('dt', {}, kind.title), element('dd', {}, value));
  }));
  rows.forEach((row, index) => {
    const others = KINDS.slice(1)
      .filter(({ count }) => state.totals[index + 1][count])
      .map((kind) => element('small', {}, `+ ${sizeOf(state, index + 1, kind)} ${kind.title.toLowerCase()}`));
    const current = sizeOf(state, index + 1, KINDS[0]);
    row.querySelector('.is-size').replaceChildren(...(current ? [current] : []), ...others);
  });
  const time = new Date(state.started).toLocaleTimeString('en-GB');
  box.querySelector('p').hidden = !state.isLarge && !isPartial(state);
  box.querySelector('[role=status]').textContent = `${isPartial(state) ? 'Partly counted' : 'Counted'} at ${time}.`;
  box.querySelector('button').textContent = isPartial(state) ? 'Count the rest' : 'Count again';
}

export function showFolderSizes() {
  const box = byId('folder-sizes');
  if (!box) return;
  const rows = [...document.querySelectorAll('tr[data-is-folder]')];
  const folders = [decodeURIComponent(box.dataset.folder), ...rows.map((row) => itemOf(row).folder)];
  const id = JSON.stringify([box.dataset.url, folders]);
  const button = box.querySelector('button');
  let state = remembered().find((each) => each.id === id);

  async function count(toTheEnd) {
    if (!state || !isPartial(state)) state = newState(id, folders);
    button.disabled = true;
    try {
      do {
        await countStep(box.dataset.url, state);
        render(box, rows, state);
      } while (toTheEnd && isPartial(state) && box.isConnected);
    } catch (error) {
      render(box, rows, state);
      box.querySelector('[role=status]').textContent = error.message;
    }
    button.disabled = false;
  }

  button.onclick = () => count(true);
  if (state) render(box, rows, state);
  else count(false);
}
