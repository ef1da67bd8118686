/* Previews of text, CSV and JSON objects. */

import { element, reasonOf } from './console.js';
import { parseCsv } from './csv.js';
import { indentJson } from './json_text.js';
import { MAX_ROWS, noticeOf, tablePreview } from './table.js';
import { decodeText } from './text_decoding.js';

const GZIP_PIECE_BYTES = 4096;

function csvPreview(text, name, truncated) {
  const table = parseCsv(text, MAX_ROWS, truncated);
  const notices = table.unclosedQuote ? ['A quote is never closed, so the last cell holds the rest of the file.'] : [];
  return [...notices.map(noticeOf), ...tablePreview(table, name)];
}

/** Returns the elements that show `bytes`, a Uint8Array. `kind` is "text", "csv" or "json". */
export function textPreview(bytes, kind, name, truncated) {
  const { text, notices } = decodeText(bytes, truncated);
  if (kind === 'csv') return [...notices.map(noticeOf), ...csvPreview(text, name, truncated)];
  const shown = kind === 'json' ? indentJson(text) : text;
  return [...notices.map(noticeOf), element('pre', {}, shown.replace(/\r\n?/g, '\n'))];
}

/** Returns what the beginning of a gzip file decodes to, stopping soon after `limit` bytes. */
async function gunzip(bytes, limit) {
  let offset = 0;
  // Small pieces bound the memory. A cut file ends in an error, which discards whatever has not been read yet.
  const pull = (source) => (offset < bytes.length ? source.enqueue(bytes.subarray(offset, offset += GZIP_PIECE_BYTES)) : source.close());
  const reader = new ReadableStream({ pull }).pipeThrough(new DecompressionStream('gzip')).getReader();
  const pieces = [];
  let isComplete = false;
  for (let size = 0; size <= limit && !isComplete;) {
    const { value, done } = await reader.read().catch(() => ({}));
    isComplete = done;
    if (!value) break;
    pieces.push(value);
    size += value.length;
  }
  return { bytes: new Uint8Array(await new Blob(pieces).arrayBuffer()), isComplete };
}

/** Fills `box` with the first `data-bytes` bytes from `data-url`. It also needs `data-kind` and `data-name`. */
export async function showText(box) {
  const { url, kind, name } = box.dataset;
  const limit = Number(box.dataset.bytes);
  try {
    const reply = await fetch(url, { headers: { Range: `bytes=0-${limit}` } }); // The extra byte reveals truncation.
    if (reply.ok) {
      const stored = new Uint8Array(await reply.arrayBuffer());
      const isGzip = stored[0] === 0x1f && stored[1] === 0x8b;
      const { bytes, isComplete } = isGzip ? await gunzip(stored, limit) : { bytes: stored, isComplete: stored.length <= limit };
      box.append(...textPreview(bytes.subarray(0, limit), kind, name, !isComplete));
      if (!isComplete) box.after(element('p', { class: 'anvil-subtle' }, 'Only the beginning is shown.'));
    } else showFailure(box, reasonOf(await reply.text(), reply.status));
  } catch {
    showFailure(box, '');
  }
  box.removeAttribute('aria-busy');
}

function showFailure(box, reason) {
  box.append(`The preview could not be loaded. ${reason}`);
}
