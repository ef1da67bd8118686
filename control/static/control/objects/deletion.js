/* The delete dialog. It counts the objects, says whether they can be restored, and then deletes them page by page. */

import { askAt, askWithRetries, byId, on, texts } from './console.js';
import { countText, listFailures } from './dialogs.js';
import { forgetFolderSizes } from './folder_sizes.js';
import { itemOf, selectedRows } from './selection.js';

const CONSEQUENCES = {
  enabled: 'Versioning is enabled, so you can undo this under “Deleted objects”.',
  unversioned: 'This bucket has no versioning, so this cannot be undone.',
  suspended: 'Versioning is suspended, so anything that was saved without versioning cannot be restored.',
  unknown: 'The versioning state of this bucket is unknown, so assume that this cannot be undone.',
};

const dialog = byId('deletion');
let items = [];
/** The deletion that the dialog currently describes. It has `start` once it can be confirmed. */
let plan = {};
let hasStarted = false;

function updateButton() {
  const isConfirmed = !plan.isPermanent || byId('deletion-name').value.trim() === texts.bucket;
  byId('deletion-start').disabled = !(plan.start && isConfirmed);
}

function show(note, newPlan = {}) {
  plan = newPlan;
  byId('deletion-note').textContent = note;
  byId('deletion-start').textContent = plan.isPermanent ? 'Delete permanently' : 'Delete';
  byId('deletion-name-line').hidden = !plan.isPermanent;
  byId('deletion-name').value = '';
  byId('deletion-name').focus();
  updateButton();
}

function open(subject) {
  byId('deletion-question').textContent = `Delete ${subject}?`;
  byId('all-versions').checked = false;
  byId('all-versions-line').hidden = true;
  dialog.showModal();
}

async function count() {
  const allVersions = byId('all-versions').checked;
  const pending = {};
  show('Counting…', pending);
  try {
    const found = await askAt(texts.deletionCountUrl, { items, all_versions: allVersions });
    if (plan !== pending) return;
    byId('all-versions-line').hidden = found.versioning === 'unversioned';
    const isPermanent = allVersions || found.versioning !== 'enabled';
    const amount = `${found.complete ? '' : 'At least '}${countText(found.count, allVersions ? 'version' : 'object')}`;
    const consequence = allVersions ? 'This cannot be undone.' : CONSEQUENCES[found.versioning];
    const start = () => run({ all_versions: allVersions, restorable: !isPermanent });
    if (found.count) show(`${amount} will be deleted. ${consequence}`, { isPermanent, start });
    else show(`There are no ${allVersions ? 'versions' : 'objects'} to delete.`);
  } catch (error) {
    if (plan === pending) show(error.message);
  }
}

function confirmDeletion(chosen) {
  items = chosen;
  const name = items[0].key ?? items[0].folder;
  if (items.length > 1) open(`${items.length} selected items`);
  else open(name ? `“${name.slice(texts.prefix.length)}”` : 'everything in this bucket');
  count();
}

/** Returns the requests to send. An object inside a selected folder is deleted only with that folder. */
function stepsFor(allVersions) {
  const folders = items.filter((item) => 'folder' in item);
  const objects = items.filter(({ key }) => key && !folders.some(({ folder }) => key.startsWith(folder)));
  if (allVersions || !objects.length) return [...objects, ...folders];
  return [{ keys: objects.map(({ key }) => key) }, ...folders];
}

async function run(options) {
  hasStarted = true;
  forgetFolderSizes();
  show('Deleting…');
  byId('deletion-start').hidden = true;
  byId('all-versions-line').hidden = true;
  byId('deletion-end').textContent = 'Stop';
  const steps = stepsFor(options.all_versions);
  let deleted = 0;
  let failed = 0;
  const progress = () => `${deleted} deleted${failed ? `, ${failed} could not be deleted` : ''}.`;
  try {
    while (steps.length && dialog.open) {
      const result = await askWithRetries(texts.deletionUrl, { ...steps[0], ...options }, () => dialog.open);
      deleted += result.deleted;
      failed += result.failed;
      listFailures(byId('deletion-refusals'), result.refused);
      if (result.next) steps[0].after = result.next;
      else steps.shift();
      show(progress());
    }
    if (!failed) dialog.close();
  } catch (error) {
    show(`${progress()} ${error.message}`);
  }
  byId('deletion-end').textContent = 'Close';
}

export function listenForDeletions() {
  if (!dialog) return;
  on('click', '[data-action=delete]', (button) => confirmDeletion([itemOf(button)]));
  on('click', '#delete-selected', () => confirmDeletion(selectedRows().map(itemOf)));
  on('click', '[data-deletes-version]', (button, event) => {
    event.preventDefault();
    open(button.dataset.deletesVersion);
    const start = () => button.form.requestSubmit(button);
    show('1 version will be deleted. This cannot be undone.', { isPermanent: true, start });
  });
  byId('all-versions').addEventListener('change', count);
  byId('deletion-name').addEventListener('input', updateButton);
  dialog.addEventListener('submit', (event) => {
    event.preventDefault();
    if (!byId('deletion-start').disabled) plan.start();
  });
  dialog.addEventListener('close', () => {
    if (hasStarted && texts.folderUrl) location.assign(texts.folderUrl);
    else if (hasStarted) location.reload();
  });
}
