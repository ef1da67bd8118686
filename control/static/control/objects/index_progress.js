/* Loads the page again when the text index is built: then it has the hits. */

const EVERY_MILLISECONDS = 1500;

const progress = document.getElementById('index-progress');

async function look() {
  const reply = await fetch(progress.dataset.stateUrl).catch(() => null);
  const state = reply?.ok ? await reply.json() : { building: true };
  if (!progress.isConnected) return; // The user has started another search.
  if (state.documents) document.getElementById('index-documents').textContent = state.documents;
  if (state.building) setTimeout(look, EVERY_MILLISECONDS);
  else location.reload();
}

setTimeout(look, EVERY_MILLISECONDS);
