/* Downloads folders and selections as a ZIP archive, after checking that every object can be read. */

import { askWithRetries, byId, on, texts } from './console.js';
import { countText, listFailures } from './dialogs.js';
import { itemOf, selectedRows } from './selection.js';

const dialog = byId('archive');
let currentItems;

function report(text, { canDownload }) {
  byId('archive-note').textContent = text;
  byId('archive-skip').hidden = !canDownload;
  byId('archive-hint').hidden = !canDownload;
}

async function download(items) {
  currentItems = items;
  const isWanted = () => dialog.open && currentItems === items;
  const form = dialog.querySelector('form');
  form.elements.items.value = JSON.stringify(items);
  byId('archive-unreadable').replaceChildren();
  report('Checking that all objects can be read…', { canDownload: false });
  dialog.showModal();
  let checked = 0;
  let unreadable = 0;
  let after = null;
  let resume = null;
  try {
    do {
      const step = await askWithRetries(texts.archiveCheckUrl, { items, after, resume }, isWanted);
      if (!isWanted()) return;
      checked += step.checked;
      unreadable += step.unreadable.length;
      after = step.next;
      resume = step.resume;
      listFailures(byId('archive-unreadable'), step.unreadable);
      report(`Checked ${countText(checked, 'object')} so far…`, { canDownload: true });
    } while (after);
  } catch (error) {
    if (isWanted()) report(error.message, { canDownload: false });
    return;
  }
  if (unreadable) {
    const text = `${unreadable.toLocaleString('en')} of ${countText(checked, 'object')} cannot be read.`;
    report(text, { canDownload: unreadable < checked });
  } else if (checked) form.requestSubmit();
  else report('There are no objects to download.', { canDownload: false });
}

export function listenForArchives() {
  on('submit', '#archive form', () => dialog.close());
  on('click', '[data-action=zip]', (button) => download([itemOf(button)]));
  on('click', '#download-selected', () => {
    const rows = selectedRows();
    const directLink = rows.length === 1 && rows[0].querySelector('[data-download]');
    if (directLink) directLink.click();
    else download(rows.map(itemOf));
  });
}
