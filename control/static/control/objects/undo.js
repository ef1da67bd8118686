/* The restore dialog for an undelete or a rewind. It shows the plan, and then applies it step by step. */

import { askWithRetries, byId, on, sizeText } from './console.js';
import { addCounts, countText, listFailures } from './dialogs.js';
import { forgetFolderSizes } from './folder_sizes.js';
import { itemOf, selectedRows } from './selection.js';

const ACTIONS = {
  restore: (count) => `${countText(count, 'deleted object')} will be restored.`,
  revert: (count) => `${countText(count, 'changed object')} will be reverted.`,
  delete: (count) => `${countText(count, 'object')} without a version from that time will move to “Deleted objects”.`,
};
const dialog = byId('undo');
let items = [];
let currentPlan;
let hasStarted = false;

const totalOf = ({ counts }) => Object.keys(ACTIONS).reduce((sum, action) => sum + (counts[action] ?? 0), 0);

function show(note) {
  byId('undo-note').textContent = note;
}

/** Sends the steps of one pass. Returns false if the dialog was closed or the plan replaced in the meantime. */
async function runPass(plan, options, handle) {
  const isWanted = () => dialog.open && plan === currentPlan;
  for (let after = ''; after !== null;) {
    const step = await askWithRetries(dialog.dataset.url, { ...plan.request, ...options, after }, isWanted);
    if (!isWanted()) return false;
    listFailures(byId('undo-lines'), step.lines);
    handle(step);
    after = step.next;
  }
  return true;
}

function describeOmissions({ counts }) {
  return [
    counts.table_files && ` Iceberg tables are not rewound: they need their ${countText(counts.table_files, 'newer file')}. Roll them back with a query engine.`,
    counts.unknown && ` This leaves out ${countText(counts.unknown, 'object')} whose earlier version a lifecycle rule may have removed.`,
    counts.incomplete && ' Objects of that time may be missing, because a lifecycle rule may have removed all their versions.',
  ].filter(Boolean).join('');
}

function describe(plan) {
  if (!totalOf(plan) && describeOmissions(plan)) return plan.request.mode === 'rewind' ? 'Nothing else differs from that time.' : 'Nothing else can be restored.';
  if (!totalOf(plan) && !plan.request.time) return 'There are no deleted objects.';
  if (!totalOf(plan)) return dialog.dataset.mode === 'rewind' ? 'Nothing differs from that time.' : 'Nothing was deleted since that time.';
  const sentences = Object.entries(ACTIONS).filter(([action]) => plan.counts[action]).map(([action, text]) => text(plan.counts[action]));
  return `${sentences.join(' ')} This adds ${sizeText(plan.counts.size)} and keeps all versions.`;
}

async function makePlan() {
  const { mode, zone } = dialog.dataset;
  const plan = { request: { items, mode, zone, time: byId('undo-time').value }, counts: {}, newest: 0 };
  currentPlan = plan;
  byId('undo-start').disabled = true;
  byId('undo-lines').replaceChildren();
  const isValid = !byId('undo-time').validity.badInput;
  show(isValid ? 'Planning…' : 'Enter a date and a time, or clear the field.');
  try {
    const isComplete = isValid && await runPass(plan, {}, (step) => {
      addCounts(plan.counts, step.counts);
      plan.newest = Math.max(plan.newest, step.newest);
      show(`Planning… ${countText(totalOf(plan), 'change')} so far.`);
    });
    if (!isComplete) return;
    show(totalOf(plan) ? describe(plan) + describeOmissions(plan) : `${describeOmissions(plan)} ${describe(plan)}`.trim());
    byId('undo-start').disabled = !totalOf(plan);
  } catch (error) {
    if (plan === currentPlan) show(error.message);
  }
}

async function apply(plan) {
  hasStarted = true;
  forgetFolderSizes();
  byId('undo-start').hidden = byId('undo-start').disabled = byId('undo-time').disabled = true;
  byId('undo-lines').replaceChildren();
  byId('undo-end').textContent = 'Stop';
  const counts = { done: 0, failed: 0 };
  const progress = () => `${counts.done.toLocaleString('en')} of ${countText(totalOf(plan), 'change')} made${counts.failed ? `, ${counts.failed} failed` : ''}.`;
  const update = (step) => {
    addCounts(counts, step.counts);
    show(`${progress()} Keep this page open.`);
  };
  update({ counts: {} });
  try {
    for (const links of plan.counts.links ? [false, true] : [false]) {
      if (!await runPass(plan, { newest: plan.newest, links }, update)) return;
    }
    show(`Finished: ${progress()}${describeOmissions(plan)}`);
  } catch (error) {
    show(`${progress()} ${error.message} To resume, restore again with the same time.`);
  }
  byId('undo-end').textContent = 'Close';
}

function open(chosen, since) {
  items = chosen;
  byId('undo-time').value = since;
  dialog.showModal();
  makePlan();
}

export function listenForUndo() {
  if (!dialog) return;
  const defaultTime = byId('undo-time').value;
  on('click', '#undo-folder', () => open([{ folder: decodeURIComponent(dialog.dataset.folder) }], defaultTime));
  on('click', '#undo-selected', () => {
    const rows = selectedRows();
    open(rows.map(itemOf), rows.map((row) => row.dataset.deleted ?? defaultTime).sort()[0]);
  });
  byId('undo-time').addEventListener('change', makePlan);
  dialog.addEventListener('submit', (event) => {
    event.preventDefault();
    if (!byId('undo-start').disabled) apply(currentPlan);
  });
  dialog.addEventListener('close', () => hasStarted && location.assign(dialog.dataset.doneUrl));
}
