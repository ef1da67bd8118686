/* Uploads the files that are chosen or dropped on a folder's page, and shows their progress. */

import { element, Refusal, sizeText, texts } from './console.js';
import { countText } from './dialogs.js';
import { forgetFolderSizes } from './folder_sizes.js';
import { refreshResults } from './live_search.js';
import { Cancelled, Exists, Transfer } from './transfer.js';

const PARALLEL_FILES = 2;
const MAX_FILES = 10000;

const list = document.getElementById('uploads');
const summary = document.getElementById('upload-summary');
const waiting = [];
const existing = new Set(); // rows whose object is there already
const remarks = new Set(); // what was left out
let running = 0;
let done = 0;
let failed = 0;
let skipped = 0;
let isListingStale = false;

class Row {
  constructor(file, name) {
    this.file = file;
    this.name = name;
    this.bar = element('progress', { max: file.size || 1, value: 0, 'aria-label': `Upload of ${name}` });
    this.note = element('span', { class: 'anvil-subtle' }, 'Waiting');
    this.button = element('button', { type: 'button', class: 'anvil-button', onclick: () => this.press() });
    this.line = element('li', {}, element('bdi', { class: 'anvil-name' }, name), this.bar, this.note, this.button);
    list.append(this.line);
    this.offer('Cancel', () => this.cancel());
    this.transfer = new Transfer(file, texts.prefix + name, (bytes, note) => {
      this.bar.value = Math.min(bytes, file.size);
      this.note.textContent = note || `${sizeText(bytes)} of ${sizeText(file.size)}`;
    });
  }

  offer(label, action) {
    this.button.textContent = label;
    this.button.setAttribute('aria-label', `${label} ${this.name}`);
    this.action = action;
  }

  press() {
    this.action();
  }

  async cancel() {
    const position = waiting.indexOf(this);
    if (position >= 0) waiting.splice(position, 1);
    this.line.remove();
    settle();
    await this.transfer.cancel();
  }

  skip() {
    failed -= 1;
    skipped += 1;
    existing.delete(this);
    this.cancel();
  }

  async run(options) {
    try {
      await this.transfer.run(options).catch((error) => {
        if (!(error instanceof Exists && this.name.endsWith('/'))) throw error; // The empty folder is there already.
      });
      done += 1;
      isListingStale = true;
      this.bar.value = this.bar.max;
      this.note.textContent = 'Done';
      this.button.remove();
    } catch (error) {
      if (error instanceof Cancelled) return;
      failed += 1;
      this.bar.remove(); // A file can be refused after it was sent, and a full bar would suggest success.
      this.note.textContent = error instanceof Exists ? 'An object of this name exists.' : error.message;
      if (!(error instanceof Exists || error instanceof Refusal)) console.warn(error);
      const replace = error instanceof Exists;
      if (replace) existing.add(this);
      this.offer(replace ? 'Replace' : 'Try again', () => {
        failed -= 1;
        existing.delete(this);
        this.line.remove();
        add(this.file, this.name, { replace });
      });
      this.line.append(element('button', { type: 'button', class: 'anvil-button', 'aria-label': `Skip ${this.name}`, onclick: () => this.skip() }, 'Skip'));
    }
  }
}

function add(file, name, options = {}) {
  const row = new Row(file, name);
  row.options = options;
  waiting.push(row);
  next();
}

function next() {
  list.hidden = !list.childElementCount;
  while (running < PARALLEL_FILES && waiting.length) {
    running += 1;
    const row = waiting.shift();
    row.run(row.options).finally(() => {
      running -= 1;
      next();
      settle();
    });
  }
}

function settle() {
  if (running || waiting.length) {
    summary.textContent = `Uploading ${countText(running + waiting.length, 'file')}`;
  } else {
    const counts = [[done, 'uploaded'], [skipped, 'skipped'], [failed, 'not uploaded']].filter(([count]) => count);
    summary.textContent = [counts.map((each) => each.join(' ')).join(', '), ...remarks].filter(Boolean).join('. ');
    if (existing.size > 1) summary.append(' ', buttonForAll('Replace all', 'press'), ' ', buttonForAll('Skip all', 'skip'));
    if (!failed) {
      list.replaceChildren();
      remarks.clear();
      done = skipped = 0;
    }
    if (isListingStale) {
      isListingStale = false;
      forgetFolderSizes();
      refreshResults();
    }
  }
  list.hidden = !list.childElementCount;
}

function buttonForAll(label, method) {
  const onclick = () => { for (const row of [...existing]) row[method](); };
  return element('button', { type: 'button', class: 'anvil-button', onclick }, label);
}

/** Files with their paths below what was dropped. */
async function* filesOf(entry, path = '') {
  if (entry instanceof File) {
    yield [entry, entry.name]; // from a browser or program that knows no folders
    return;
  }
  if (entry.isFile) {
    yield [await new Promise((resolve, reject) => entry.file(resolve, reject)), path + entry.name];
    return;
  }
  const reader = entry.createReader();
  for (let isFirst = true; ; isFirst = false) {
    const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (!entries.length && isFirst) yield [new File([], ''), `${path}${entry.name}/`];
    if (!entries.length) return;
    for (const each of entries) yield* filesOf(each, `${path}${entry.name}/`);
  }
}

async function drop(event) {
  const items = [...event.dataTransfer.items].filter((item) => item.kind === 'file');
  const entries = items.map((item) => item.webkitGetAsEntry?.() || item.getAsFile());
  let count = 0;
  for (const entry of entries) {
    for await (const [file, name] of filesOf(entry)) {
      count += 1;
      if (count > MAX_FILES) {
        remarks.add(`Only the first ${MAX_FILES} files are uploaded at once.`);
        return;
      }
      add(file, name);
    }
  }
}

export function listenForUploads() {
  if (!list) return;
  const zone = document.getElementById('drop-zone');
  for (const input of document.querySelectorAll('[data-upload]')) {
    input.hasChangeListener = true; // else unfold adds one, which looks for a text field beside it
    input.addEventListener('change', () => {
      if (input.webkitdirectory) remarks.add('Browsers leave out empty subfolders here. To keep them, drop the folder on this page.');
      for (const file of input.files) add(file, file.webkitRelativePath || file.name);
      input.value = '';
    });
  }
  for (const button of document.querySelectorAll('[data-opens]')) {
    button.addEventListener('click', () => document.getElementById(button.dataset.opens).click());
  }
  // If only the last of these events was not canceled, the browser opens the dropped file instead.
  for (const type of ['dragenter', 'dragover']) {
    document.addEventListener(type, (event) => {
      if (!event.dataTransfer.types.includes('Files')) return;
      event.preventDefault();
      zone.classList.add('is-target');
    });
  }
  document.addEventListener('dragleave', (event) => {
    if (!event.relatedTarget) zone.classList.remove('is-target');
  });
  document.addEventListener('drop', (event) => {
    if (!event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    zone.classList.remove('is-target');
    drop(event);
  });
  window.addEventListener('beforeunload', (event) => {
    if (running || waiting.length) event.preventDefault();
  });
}
