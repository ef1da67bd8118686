/* Asks once a second for the requests that were served since, and shows the newest first. */

import { element, sizeText } from './objects/elements.js';

const SHOWN = 500;
const LOCAL_TIME = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit', minute: '2-digit', second: '2-digit', fractionalSecondDigits: 3,
});
const form = document.getElementById('trace-filter');
const button = document.getElementById('trace-switch');
const state = document.getElementById('trace-state');
const lines = document.getElementById('trace-lines');
let timer = null;
let place = null;
let seen = 0;
let leftOut = 0;

async function ask(question) {
  const reply = await fetch('', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'X-CSRFToken': form.elements.csrfmiddlewaretoken.value },
    body: JSON.stringify(question),
  });
  const said = await reply.json().catch(() => ({}));
  if (!reply.ok) throw new Error(said.error || `The console answered with status ${reply.status}.`);
  return said;
}

const cell = (text, attributes = {}) => element('td', attributes, String(text));
const detail = (text) => element('bdi', { class: 'block text-xs' }, text ?? '');

function row(line) {
  const failed = line.status >= '4';
  const about = [line.tenant ? `${line.tenant}/${line.app}` : line.key_owner, line.client].filter(Boolean).join(', ');
  return element(
    'tr', failed ? { class: 'is-failed' } : {},
    cell(LOCAL_TIME.format(new Date(line.time))),
    cell(line.status),
    element('td', {}, line.operation, element('span', { class: 'block text-xs' }, line.request_id)),
    element('td', { class: 'is-path' }, element('bdi', {}, line.path), detail(line.error)),
    cell(`${line.duration_ms.toFixed(1)} ms`),
    cell(sizeText(line.received_bytes)),
    cell(sizeText(line.sent_bytes)),
    element('td', { class: 'is-path' }, about, detail(line.access_key)),
  );
}

function stop(text) {
  clearTimeout(timer);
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
    const more = leftOut ? `, ${leftOut} more not shown` : '';
    state.textContent = `Watching: ${seen} requests${more}.`;
    timer = setTimeout(next, 1000);
  } catch (error) {
    if (place === mine) stop(error.message);
  }
}

form.addEventListener('submit', async (event) => {
  event.preventDefault();
  if (place) {
    stop(`Stopped after ${seen} requests.`);
    return;
  }
  const { csrfmiddlewaretoken, ...wanted } = Object.fromEntries(new FormData(form));
  try {
    lines.replaceChildren();
    seen = leftOut = 0;
    place = await ask(wanted);
    button.textContent = 'Stop';
    state.textContent = 'Watching: no requests yet.';
    next();
  } catch (error) {
    stop(error.message);
  }
});
