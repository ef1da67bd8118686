/* Asks once a second for the requests that were served since, and shows the newest first. */

import { element, sizeText } from './objects/elements.js';

const SHOWN = 500;
const TYPING_PAUSE_MS = 500;
const LOCAL_TIME = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit', minute: '2-digit', second: '2-digit', fractionalSecondDigits: 3,
});
const form = document.getElementById('trace-filter');
const button = document.getElementById('trace-switch');
const state = document.getElementById('trace-state');
const lines = document.getElementById('trace-lines');
const search = document.getElementById('trace-search');
let timer = null;
let typing = null;
let isWanted = false;
let starts = Promise.resolve();
let place = null;
let seen = 0;
let leftOut = 0;

async function ask(question) {
  const reply = await fetch('', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'X-CSRFToken': form.elements.csrfmiddlewaretoken.value },
    body: JSON.stringify(question),
  }).catch(() => {
    throw new Error('The console cannot be reached.');
  });
  if (reply.redirected || reply.status === 403) throw new Error('Your session has ended. Reload the page to sign in again.');
  const said = await reply.json().catch(() => ({}));
  if (reply.ok) return said;
  const error = new Error(said.error || `The console answered with status ${reply.status}.`);
  throw Object.assign(error, { isAboutFilter: reply.status === 400 });
}

const cell = (text, attributes = {}) => element('td', attributes, String(text));
const detail = (text) => element('bdi', { class: 'block text-xs' }, text ?? '');

function readable(path) {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

function row(line) {
  const failed = line.status >= '4';
  const about = [line.tenant ? `${line.tenant}/${line.app}` : line.key_owner, line.client].filter(Boolean).join(', ');
  return element(
    'tr', failed ? { class: 'is-failed' } : {},
    cell(LOCAL_TIME.format(new Date(line.time))),
    cell(line.status),
    element('td', {}, line.operation, element('span', { class: 'block text-xs' }, line.request_id)),
    element('td', { class: 'is-path' }, element('bdi', {}, readable(line.path)), detail(line.error)),
    cell(`${line.duration_ms.toFixed(1)} ms`),
    element('td', {}, `${sizeText(line.received_bytes)} in`, detail(`${sizeText(line.sent_bytes)} out`)),
    element('td', { class: 'is-path' }, about, detail(line.access_key)),
  );
}

function applySearch() {
  const words = search.value.toLowerCase().split(/\s+/);
  for (const line of lines.children) {
    const text = line.textContent.toLowerCase();
    line.hidden = !words.every((word) => text.includes(word));
  }
}

function stop(text) {
  clearTimeout(timer);
  clearTimeout(typing);
  isWanted = false;
  timer = place = null;
  button.textContent = 'Start';
  state.textContent = text;
}

async function next() {
  const mine = place;
  try {
    const said = await ask(mine);
    if (place !== mine) return;
    mine.after = said.after;
    seen += said.lines.length;
    leftOut += said.left_out;
    lines.prepend(...said.lines.reverse().map(row));
    while (lines.children.length > SHOWN) lines.lastChild.remove();
    applySearch();
    const more = leftOut ? `, ${leftOut} more not shown` : '';
    state.textContent = `Watching: ${seen} request${seen === 1 ? '' : 's'}${more}.`;
    timer = setTimeout(next, 1000);
  } catch (error) {
    if (place === mine) stop(error.message);
  }
}

/** Watches with the filter as it is now, in place of the previous one. */
async function watch() {
  if (!isWanted) return;
  const { csrfmiddlewaretoken, ...wanted } = Object.fromEntries(new FormData(form));
  const replaces = place?.watcher;
  clearTimeout(timer);
  place = null;
  try {
    const started = await ask({ ...wanted, replaces });
    if (!isWanted) return;
    lines.replaceChildren();
    seen = leftOut = 0;
    place = started;
    state.textContent = 'Watching: no requests yet.';
    next();
  } catch (error) {
    // A filter that is still being typed may be invalid. The next edit tries again.
    if (error.isAboutFilter && isWanted) state.textContent = `Not watching. ${error.message}`;
    else stop(error.message);
  }
}

function start() {
  clearTimeout(typing);
  isWanted = true;
  button.textContent = 'Stop';
  starts = starts.then(watch);
}

form.addEventListener('submit', (event) => {
  event.preventDefault();
  if (isWanted) stop(`Stopped after ${seen} requests.`);
  else start();
});

form.addEventListener('keydown', (event) => {
  if (event.key !== 'Enter' || event.target === button) return;
  event.preventDefault();
  start();
});

form.addEventListener('input', () => {
  clearTimeout(typing);
  if (isWanted) typing = setTimeout(start, TYPING_PAUSE_MS);
});

search.addEventListener('input', applySearch);
