/* What the scripts of the object browser share: questions to the console, requests to the store. */

import { element } from './elements.js';

export { element, sizeText } from './elements.js';

const MAX_ATTEMPTS = 5;

const page = document.getElementById('object-scripts');
export const texts = page.dataset;

/** A refusal that no repetition changes. */
export class Refusal extends Error {}

/** The connection failed, or the store is busy: worth another try. */
export class Interrupted extends Error {}

export const byId = (id) => document.getElementById(id);

/** Handles an event for all elements that match the selector, including those that are added later. */
export function on(type, selector, handle) {
  document.addEventListener(type, (event) => {
    const target = event.target.closest?.(selector);
    if (target) handle(target, event);
  });
}

export const errorNotice = (error) => element('p', { role: 'alert', class: 'anvil-notice is-wrong' }, error.message);

const token = () => document.querySelector('[name=csrfmiddlewaretoken]').value;

/** Asks the console, which signs URLs. Throws Refusal and Interrupted. */
export const ask = (step, details = {}) => askAt(texts.signUrl, { step, ...details });

async function fetchConsole(url, request) {
  const reply = await fetch(url, request).catch(() => {
    throw new Interrupted('The console cannot be reached.');
  });
  if (reply.redirected) throw new Refusal('Your session has ended. Reload the page to sign in again.');
  return reply;
}

function describeStatus(status) {
  if (status === 403 || status === 404) return 'This no longer exists, or you do not have access to it. Reload the page.';
  return `The console answered with status ${status}.`;
}

/** Loads a console page and returns its element with the ID. Throws Refusal and Interrupted. */
export async function fetchFragment(url, id, request = {}) {
  const reply = await fetchConsole(url, request);
  const loaded = new DOMParser().parseFromString(await reply.text(), 'text/html');
  const fragment = loaded.getElementById(id);
  if (fragment) return document.importNode(fragment, true);
  const reason = loaded.querySelector('[aria-label=Refusal] p')?.textContent;
  throw new Refusal(reason || describeStatus(reply.status));
}

/** Like `askAt`, but repeats an interrupted request a few times for as long as `isWanted()` is true. */
export async function askWithRetries(url, question, isWanted) {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await askAt(url, question);
    } catch (error) {
      if (!(error instanceof Interrupted) || attempt === MAX_ATTEMPTS) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1000 * attempt));
      if (!isWanted()) throw error;
    }
  }
}

export async function askAt(url, question) {
  const reply = await fetchConsole(url, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'X-CSRFToken': token() },
    body: JSON.stringify(question),
  });
  const said = await reply.json().catch(() => ({}));
  if (reply.ok) return said;
  const message = said.error || describeStatus(reply.status);
  throw reply.status >= 500 ? new Interrupted(message) : new Refusal(message);
}

/** What an error document of S3 says. */
export function reasonOf(text, status) {
  const document = new DOMParser().parseFromString(text, 'application/xml');
  return document.querySelector('Message')?.textContent || `The store answered with status ${status}.`;
}

/** Shows `#unreachable` where this browser does not get through to the store. Asked once a tab. */
export async function checkReach() {
  const notice = document.getElementById('unreachable');
  const name = `anvil-reached ${texts.endpoint}`;
  if (!notice || sessionStorage.getItem(name)) return;
  try {
    const { url } = await ask('probe', { key: texts.prefix });
    await fetch(url);
    sessionStorage.setItem(name, 'yes');
  } catch (error) {
    notice.hidden = error instanceof Refusal || error instanceof Interrupted;
  }
}
