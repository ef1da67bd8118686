/* Deletes what is selected, or everything: page by page, with a count, until it is done or the dialog is closed. */

import { askAt, element, Interrupted, texts } from './console.js';
import { selected } from './selection.js';

const MAX_REFUSALS = 20;
const MAX_FAILURES = 5;

const find = (id) => document.getElementById(id);
const dialog = find('deletion');
let plan = [];
let isRunning = false;

function open(question, steps, { allVersions }) {
  plan = steps;
  find('deletion-question').textContent = question;
  find('all-versions').checked = allVersions;
  find('all-versions-line').hidden = !steps.some((step) => 'folder' in step);
  find('deletion-refusals').replaceChildren();
  find('deletion-start').hidden = false;
  dialog.showModal();
}

async function run() {
  isRunning = true;
  find('deletion-start').hidden = true;
  find('all-versions-line').hidden = true;
  const allVersions = find('all-versions').checked;
  let deleted = 0;
  let failures = 0;
  while (plan.length && isRunning) {
    const step = plan[0];
    try {
      const result = await askAt(texts.deletionUrl, 'folder' in step ? { ...step, all_versions: allVersions } : step);
      failures = 0;
      deleted += result.deleted;
      const refusals = find('deletion-refusals');
      for (const text of result.refused) {
        if (refusals.childElementCount < MAX_REFUSALS) refusals.append(element('li', {}, text));
      }
      if (result.next) step.after = result.next;
      else plan.shift();
      find('deletion-note').textContent = `${deleted} deleted`;
    } catch (error) {
      failures += 1;
      find('deletion-note').textContent = error.message;
      if (!(error instanceof Interrupted) || failures === MAX_FAILURES) break;
      await new Promise((resolve) => setTimeout(resolve, 1000 * failures));
    }
  }
  isRunning = false;
  find('deletion-end').textContent = 'Close';
  if (!plan.length && !find('deletion-refusals').childElementCount) location.reload();
}

export function listenForDeletions() {
  if (!dialog) return;
  find('delete-selected').addEventListener('click', () => {
    const boxes = selected();
    const keys = boxes.map((box) => box.dataset.key).filter((key) => key !== undefined);
    const folders = boxes.map((box) => box.dataset.folder).filter((folder) => folder !== undefined);
    const steps = [...(keys.length ? [{ keys }] : []), ...folders.map((folder) => ({ folder }))];
    const what = [
      keys.length && `${keys.length} ${keys.length === 1 ? 'object' : 'objects'}`,
      folders.length && `${folders.length} ${folders.length === 1 ? 'folder' : 'folders'} with all that is in it`,
    ];
    open(`Delete ${what.filter(Boolean).join(' and ')}?`, steps, { allVersions: false });
  });
  find('empty-bucket')?.addEventListener('click', () => {
    open('Delete everything in this bucket?', [{ folder: '' }], { allVersions: true });
  });
  find('deletion-start').addEventListener('click', run);
  dialog.addEventListener('close', () => {
    const hasBegun = find('deletion-start').hidden;
    isRunning = false;
    if (hasBegun) location.reload();
  });
}
