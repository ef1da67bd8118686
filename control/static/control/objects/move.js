/* The dialog that renames, copies and moves. It plans first, and asks before it replaces or publishes anything. */

import { askAt, askWithRetries, byId, element, on, sizeText, texts } from './console.js';
import { addCounts, countText, listFailures } from './dialogs.js';
import { forgetFolderSizes } from './folder_sizes.js';
import { refreshResults } from './live_search.js';
import { itemOf, selectedRows } from './selection.js';

const PARTICIPLES = { Rename: 'renamed', Copy: 'copied', Move: 'moved' };

const dialog = byId('move');
let items = [];
let verb = '';
/** The plan that the dialog shows or applies. A change of the destination replaces it. */
let current = {};

const keyOf = (item) => item.key ?? item.folder;
const parentOf = (key) => key.slice(0, key.replace(/\/$/, '').lastIndexOf('/') + 1);

function show(...sentences) {
  byId('move-note').textContent = sentences.filter(Boolean).join(' ');
}

function reset() {
  current = {};
  show();
  byId('move-failures').replaceChildren();
  byId('move-start').textContent = verb;
  byId('move-end').textContent = 'Cancel';
  byId('move-start').hidden = byId('move-start').disabled = byId('move-fields').disabled = false;
  byId('move-replace').hidden = byId('move-conflicts').hidden = byId('move-progress').hidden = true;
}

function open(chosen, action) {
  [items, verb] = [chosen, action];
  const folder = items.length > 1 ? texts.prefix : parentOf(keyOf(items[0]));
  const name = keyOf(items[0]).slice(folder.length).replace(/\/$/, '');
  byId('move-title').textContent = `${verb} ${items.length > 1 ? `${items.length} selected items` : `“${name}”`}`;
  byId('move-bucket').value = texts.bucket;
  byId('move-folder').value = folder;
  byId('move-name').value = name;
  byId('move-name-line').hidden = items.length > 1;
  for (const line of dialog.querySelectorAll('[data-place]')) line.hidden = verb === 'Rename';
  const folders = [...document.querySelectorAll('tr[data-is-folder]')].map((row) => itemOf(row).folder);
  byId('move-folders').replaceChildren(...folders.map((value) => element('option', { value })));
  reset();
  dialog.showModal();
  if (verb === 'Rename') byId('move-name').setSelectionRange(0, name.lastIndexOf('.') > 0 ? name.lastIndexOf('.') : name.length);
  else byId('move-folder').focus();
}

const isWanted = (plan) => dialog.open && plan === current;
const send = (plan, step, details) => askWithRetries(dialog.dataset.url, { ...plan.request, step, ...details }, () => isWanted(plan));

async function makePlan() {
  const [bucket, folder, name] = ['bucket', 'folder', 'name'].map((field) => byId(`move-${field}`).value);
  const plan = { request: { items, moves: verb !== 'Copy', bucket, folder, name }, counts: { objects: 0, size: 0 }, conflicts: [] };
  current = plan;
  byId('move-start').disabled = true;
  try {
    for (let after = ''; after !== null;) {
      show(`Checking… ${countText(plan.counts.objects, 'object')} so far.`);
      const step = await send(plan, 'plan', { after });
      if (!isWanted(plan)) return;
      addCounts(plan.counts, step.counts);
      plan.conflicts = plan.conflicts.concat(step.conflicts);
      [plan.notes, plan.keysPerStep, after] = [step.notes, step.keys_per_step, step.next];
    }
  } catch (error) {
    if (!isWanted(plan)) return;
    reset();
    show(error.message);
    return;
  }
  if (plan.conflicts.length || plan.notes.public) askAbout(plan);
  else await apply(plan, false);
}

function askAbout(plan) {
  const { counts, conflicts, notes } = plan;
  const existing = `${countText(conflicts.length, 'object')} with the same name ${conflicts.length === 1 ? 'is' : 'are'} there already.`;
  show(`${countText(counts.objects, 'object')} (${sizeText(counts.size)}).`, notes.public, conflicts.length && `${existing} ${notes.replacing}`);
  byId('move-conflicts').textContent = conflicts.map(([, newKey]) => newKey).join('\n');
  byId('move-conflicts').hidden = byId('move-replace').hidden = !conflicts.length;
  byId('move-start').textContent = conflicts.length ? 'Skip these' : `${verb} anyway`;
  byId('move-start').disabled = false;
  byId('move-end').focus(); // A repeated Enter must not answer the question.
  plan.isReady = true;
}

/** Returns whether a key follows another in a listing, which is ordered by UTF-8 bytes. */
function follows(key, other) {
  const [left, right] = [key, other].map((text) => new TextEncoder().encode(text));
  const index = left.findIndex((byte, at) => byte !== right[at]);
  return index >= 0 && left[index] > (right[index] ?? -1);
}

async function apply(plan, replaces) {
  plan.isReady = false;
  byId('move-fields').disabled = byId('move-start').hidden = byId('move-replace').hidden = byId('move-conflicts').hidden = true;
  byId('move-end').textContent = 'Stop';
  const bar = Object.assign(byId('move-progress'), { hidden: false, max: plan.counts.objects + plan.counts.size || 1, value: 0 });
  const counts = { done: 0, skipped: 0, failed: 0, size: 0 };
  const progress = () => [
    `${counts.done.toLocaleString('en')} of ${countText(plan.counts.objects, 'object')} ${PARTICIPLES[verb]}`,
    counts.skipped && `${counts.skipped} skipped`,
    counts.failed && `${counts.failed} failed`,
  ].filter(Boolean).join(', ').concat('.');
  let [after, unfinished, answered] = ['', null, 0];
  try {
    while (after !== null && isWanted(plan)) {
      show(progress(), 'Keep this page open.');
      while (answered < plan.conflicts.length && !follows(plan.conflicts[answered][0], after)) answered += 1;
      const answers = plan.conflicts.slice(answered, answered + plan.keysPerStep).map(([key, , etag]) => [key, replaces ? etag : '']);
      const step = await send(plan, 'apply', { after, unfinished, conflicts: Object.fromEntries(answers) });
      ({ next: after, unfinished } = step);
      if (!isWanted(plan)) break;
      addCounts(counts, step.counts);
      listFailures(byId('move-failures'), step.failures);
      bar.value = counts.done + counts.skipped + counts.failed + counts.size + (unfinished?.[3] ?? 0);
    }
    if (isWanted(plan)) show(`Finished: ${progress()}`, counts.done && plan.notes.versions);
  } catch (error) {
    if (isWanted(plan)) show(progress(), error.message, `To go on, ${verb.toLowerCase()} the rest again.`);
  }
  if (isWanted(plan)) byId('move-end').textContent = 'Close';
  plan.hasEnded = true;
  forgetFolderSizes();
  refreshResults();
  if (unfinished) await askAt(dialog.dataset.url, { ...plan.request, step: 'abandon', unfinished }).catch(() => {});
}

export function listenForMoves() {
  if (!dialog) return;
  on('click', '[data-action=rename]', (button) => open([itemOf(button)], 'Rename'));
  on('click', '#copy-selected', () => open(selectedRows().map(itemOf), 'Copy'));
  on('click', '#move-selected', () => open(selectedRows().map(itemOf), 'Move'));
  byId('move-fields').addEventListener('input', reset);
  byId('move-replace').addEventListener('click', () => current.isReady && apply(current, true));
  dialog.addEventListener('submit', (event) => {
    event.preventDefault();
    if (current.isReady) apply(current, false);
    else if (!current.request) makePlan();
  });
  window.addEventListener('beforeunload', (event) => {
    if (dialog.open && !byId('move-progress').hidden && !current.hasEnded) event.preventDefault();
  });
}
