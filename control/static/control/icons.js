/* Hides icons from screen readers. An icon is a word in a special font, so a link would be announced as "lan Cluster".
   This is a script because most icons are in Unfold's templates. */

for (const icon of document.querySelectorAll('.material-symbols-outlined:not([aria-hidden], a, button, [tabindex])')) {
  const owner = icon.closest('a[href], button, label, summary, [title]');
  const word = icon.textContent.trim();
  if (owner?.textContent.trim() === word && !owner.hasAttribute('aria-label')) {
    // No text says what this icon means, as with the check mark in a list's column, so it gets a name instead.
    icon.setAttribute('role', 'img');
    icon.setAttribute('aria-label', owner.title || word.replaceAll('_', ' '));
  } else {
    icon.setAttribute('aria-hidden', 'true');
  }
}
