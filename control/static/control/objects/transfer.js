/* One file on its way to the store. Parts are repeated until they arrive; what has arrived is not sent again, also
   when the page was closed meanwhile and the same file is chosen once more. */

import { ask, Interrupted, reasonOf, Refusal } from './console.js';

const PARALLEL_PARTS = 3;
const CHARSET_SAMPLE_BYTES = 4 * 1024 * 1024;
const LONGEST_WAIT_SECONDS = 30;

export class Cancelled extends Error {}

/** The store has an object of this name. */
export class Exists extends Error {}

/** The store does not take the file, for example because of a quota. */
class Rejected extends Refusal {}

/** Browsers read no file that has changed since it was chosen; to a request that looks like a lost connection. */
async function checkReadable(body) {
  try {
    await body.slice(0, 1).arrayBuffer();
  } catch {
    throw new Refusal('The file was changed, moved or deleted meanwhile. Choose it again.');
  }
}

/** Returns the file's type. Browsers show text that has no charset as Windows-1252, so UTF-8 is declared. */
async function typeOf(file) {
  if (!file.type.startsWith('text/') || file.type.includes(';')) return file.type;
  try {
    const bytes = await file.slice(0, CHARSET_SAMPLE_BYTES).arrayBuffer();
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: file.size > bytes.byteLength });
    return text.length < bytes.byteLength || file.size > bytes.byteLength ? `${file.type}; charset=utf-8` : file.type;
  } catch {
    return file.type;
  }
}

export class Transfer {
  /** `report(sentBytes, note)` is called as it goes on; `note` says what it waits for, or is empty. */
  constructor(file, key, report) {
    this.file = file;
    this.key = key;
    this.report = report;
    this.sent = new Map();
    this.stop = new AbortController();
    this.memory = `anvil-upload ${location.pathname} ${key} ${file.size} ${file.lastModified}`;
  }

  async run(options) {
    await this.upload(options).catch(async (error) => {
      if (error instanceof Rejected) await this.cancel(); // The parts would go on filling the quota.
      throw error;
    });
    // This is for the audit trail. The file has arrived, whatever the console answers.
    await ask('stored', { key: this.key, size: this.file.size }).catch(() => {});
  }

  async upload({ replace = false } = {}) {
    const { file, key } = this;
    // The store itself keeps an object of this name, even one that arrives during the upload.
    this.conditions = replace ? {} : { 'If-None-Match': '*' };
    const kept = this.remembered();
    if (kept && !replace && (await this.persist(() => ask('exists', { key }))).exists) throw new Exists();
    if (kept && (await this.resume(kept))) return;
    const type = await typeOf(file);
    const details = { key, size: file.size, type, replace };
    const begun = await this.persist(() => ask('begin', details));
    if (begun.exists) throw new Exists();
    if (begun.url) {
      let { url } = begun; // for one attempt: a later one is signed anew
      await this.persist(async () => {
        url ||= (await ask('whole', { key })).url;
        const used = url;
        url = '';
        await this.send(used, file, 0, { ...this.conditions, ...(type && { 'Content-Type': type }) });
      });
      return;
    }
    localStorage.setItem(this.memory, JSON.stringify(begun));
    await this.sendParts(begun, {});
  }

  /** Ends it, and frees what the store has of it. */
  async cancel() {
    this.stop.abort();
    const kept = this.remembered();
    localStorage.removeItem(this.memory);
    if (kept) await ask('cancel', { key: this.key, upload: kept.upload }).catch(() => {});
  }

  remembered() {
    return JSON.parse(localStorage.getItem(this.memory) || 'null');
  }

  async resume(kept) {
    const found = await this.persist(() => ask('parts', { key: this.key, upload: kept.upload }));
    if (found.gone) {
      localStorage.removeItem(this.memory);
      return false;
    }
    await this.sendParts(kept, found.parts);
    return true;
  }

  async sendParts({ upload, part_bytes: partBytes }, arrived) {
    const { file, key } = this;
    const count = Math.ceil(file.size / partBytes);
    const etags = { ...arrived };
    const missing = [];
    for (let number = 1; number <= count; number += 1) {
      const size = Math.min(partBytes, file.size - (number - 1) * partBytes);
      if (etags[number]) this.sent.set(number, size);
      else missing.push(number);
    }
    const work = async () => {
      while (missing.length) {
        const number = missing.shift();
        const part = file.slice((number - 1) * partBytes, number * partBytes);
        etags[number] = await this.persist(async () => {
          const { url } = await ask('part', { key, upload, number });
          return this.send(url, part, number);
        });
      }
    };
    try {
      await Promise.all(Array.from({ length: PARALLEL_PARTS }, work));
    } catch (error) {
      this.stop.abort(); // the other parts end with the first that was refused
      throw error;
    }
    await this.finish(upload, etags, count);
    localStorage.removeItem(this.memory);
  }

  async finish(upload, etags, count) {
    const parts = Array.from({ length: count }, (_, index) => {
      const etag = etags[index + 1].replaceAll('"', '');
      return `<Part><PartNumber>${index + 1}</PartNumber><ETag>${etag}</ETag></Part>`;
    });
    const list = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
    await this.persist(async () => {
      const { url } = await ask('finish', { key: this.key, upload });
      const reply = await this.request('POST', url, list, this.conditions);
      if (reply.text.includes('<Code>PreconditionFailed<')) throw new Exists();
      if (reply.text.includes('<Error>')) throw new Rejected(reasonOf(reply.text, reply.status)); // S3 says so after a 200
    });
  }

  /** Tries until it works, is refused or is cancelled. */
  async persist(attempt) {
    for (let failures = 0; ; failures += 1) {
      if (this.stop.signal.aborted) throw new Cancelled();
      try {
        const result = await attempt();
        this.tell('');
        return result;
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error;
        this.tell(`${error.message} Trying again…`);
        await this.wait(Math.min(2 ** failures, LONGEST_WAIT_SECONDS));
      }
    }
  }

  /** Shorter where the browser says that it is connected again. */
  wait(seconds) {
    return new Promise((resolve) => {
      const go = () => {
        clearTimeout(timer);
        window.removeEventListener('online', go);
        resolve();
      };
      const timer = setTimeout(go, seconds * 1000);
      window.addEventListener('online', go);
      this.stop.signal.addEventListener('abort', go, { once: true });
    });
  }

  /** Returns the ETag. */
  async send(url, body, number, headers = {}) {
    const sending = this.request('PUT', url, body, headers, (bytes) => {
      this.sent.set(number, bytes);
      this.tell('');
    });
    const reply = await sending.catch(async (error) => {
      if (error instanceof Interrupted) await checkReadable(body);
      throw error;
    });
    this.sent.set(number, body.size);
    this.tell('');
    return reply.etag;
  }

  tell(note) {
    this.report([...this.sent.values()].reduce((sum, bytes) => sum + bytes, 0), note);
  }

  /** XMLHttpRequest, because fetch does not tell how much of a body was sent. */
  request(method, url, body, headers, progress) {
    return new Promise((resolve, reject) => {
      const request = new XMLHttpRequest();
      const abort = () => request.abort();
      request.open(method, url);
      for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
      if (progress) request.upload.onprogress = (event) => progress(event.loaded);
      request.onloadend = () => {
        this.stop.signal.removeEventListener('abort', abort);
        const { status, responseText: text } = request;
        if (this.stop.signal.aborted) reject(new Cancelled());
        else if (!status) reject(new Interrupted('The connection to the store was lost.'));
        else if (status >= 500 || status === 408 || status === 429) reject(new Interrupted(reasonOf(text, status)));
        else if (status === 412) reject(new Exists());
        else if (status >= 300) reject(new Rejected(reasonOf(text, status)));
        else resolve({ status, text, etag: request.getResponseHeader('ETag') });
      };
      this.stop.signal.addEventListener('abort', abort);
      request.send(body);
    });
  }
}
