/* An object's page: texts and tables from the store are shown as text, links are copied. */

import '../copying.js';
import { checkReach, element, reasonOf } from './console.js';
import { showParquet } from './parquet.js';
import { MAX_COLUMNS, MAX_ROWS, tableOf } from './table.js';

/** RFC 4180: quoted fields may hold separators and line ends. */
function rowsOf(text, separator) {
  const rows = [[]];
  let field = '';
  let quoted = false;
  for (let at = 0; at < text.length && rows.length <= MAX_ROWS; at += 1) {
    const letter = text[at];
    if (quoted) {
      if (letter !== '"') field += letter;
      else if (text[at + 1] === '"') {
        field += '"';
        at += 1;
      } else quoted = false;
    } else if (letter === '"' && !field) quoted = true;
    else if (letter === separator || letter === '\n') {
      rows.at(-1).push(field.replace(/\r$/, ''));
      field = '';
      if (letter === '\n') rows.push([]);
    } else field += letter;
  }
  if (field || rows.at(-1).length) rows.at(-1).push(field);
  return rows.filter((row) => row.length).slice(0, MAX_ROWS);
}

function table(text, name) {
  const first = text.split('\n', 1)[0];
  const separator = ['\t', ';', ','].sort((a, b) => first.split(b).length - first.split(a).length)[0];
  const [head = [], ...rows] = rowsOf(text, separator).map((row) => row.slice(0, MAX_COLUMNS));
  return tableOf(head, rows, name);
}

function shown(kind, text, name) {
  if (kind === 'csv') return table(text, name);
  if (kind === 'json' && !/\d{16}/.test(text)) { // longer numbers would be rounded
    try {
      return element('pre', {}, JSON.stringify(JSON.parse(text), null, 2));
    } catch {
      // cut off, or no JSON: as it is
    }
  }
  return element('pre', {}, text);
}

async function showText(box) {
  const { url, kind, bytes, name } = box.dataset;
  try {
    const reply = await fetch(url, { headers: { Range: `bytes=0-${bytes - 1}` } });
    const text = await reply.text();
    box.append(reply.ok ? shown(kind, text, name) : reasonOf(text, reply.status));
  } catch {
    box.append('The preview could not be loaded.');
  }
  box.removeAttribute('aria-busy');
}

const box = document.getElementById('text-preview');
if (box) (box.dataset.kind === 'parquet' ? showParquet : showText)(box);
for (const button of document.querySelectorAll('[data-asks]')) {
  button.addEventListener('click', (event) => {
    if (!confirm(button.dataset.asks)) event.preventDefault();
  });
}
checkReach();
