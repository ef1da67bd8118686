/* Previews of text, CSV and JSON objects. */

import { element, reasonOf } from './console.js';
import { parseCsv } from './csv.js';
import { indentJson } from './json_text.js';
import { MAX_ROWS, noticeOf, tablePreview } from './table.js';
import { decodeText } from './text_decoding.js';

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

/** Fills `box` with the first `data-bytes` bytes from `data-url`. It also needs `data-kind` and `data-name`. */
export async function showText(box) {
  const { url, kind, name } = box.dataset;
  const limit = Number(box.dataset.bytes);
  try {
    const reply = await fetch(url, { headers: { Range: `bytes=0-${limit}` } }); // The extra byte reveals truncation.
    if (reply.ok) {
      const bytes = new Uint8Array(await reply.arrayBuffer());
      box.append(...textPreview(bytes.subarray(0, limit), kind, name, bytes.length > limit));
    } else showFailure(box, reasonOf(await reply.text(), reply.status));
  } catch {
    showFailure(box, '');
  }
  box.removeAttribute('aria-busy');
}

function showFailure(box, reason) {
  box.append(`The preview could not be loaded. ${reason}`);
  box.nextElementSibling?.remove(); // The note that only the beginning is shown.
}
