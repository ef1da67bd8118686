/* Changes how Unfold's app.js behaves. Alpine starts after that script has run and before the page's load event. */

document.addEventListener('alpine:init', () => {
  // Related rows open in a window, as in Django's admin. Unfold would use a frame, which the console's pages forbid.
  window.openPopupInModal = () => {};

  // Earlier releases stored the theme as JSON. Unfold would take that for an unknown theme, and show the light one.
  const storedTheme = localStorage.getItem('adminTheme');
  if (storedTheme?.startsWith('"')) localStorage.setItem('adminTheme', storedTheme.replaceAll('"', ''));

  // Unfold's styles make room for the menu from 1280 pixels, but its script closes it at that width. On narrower
  // screens, it closes the menu whenever the page's height changes.
  const wideScreen = matchMedia('(min-width: 1280px)');
  const showsMenu = () => wideScreen.matches && localStorage.getItem('sidebarOpen') !== '0';

  // Unfold's other shortcuts are single keys that cannot be turned off. A stray "c" would leave a list for a form.
  const isShortcut = (event) =>
    event.key === '/' ? document.getElementById('searchbar') : event.key === 'e' && (event.ctrlKey || event.metaKey);

  Alpine.data('theme', (...options) => {
    const unfold = window.theme(...options);
    return {
      ...unfold,
      sidebarOpen: showsMenu(),
      init() {
        unfold.init.call(this);
        wideScreen.addEventListener('change', () => (this.sidebarOpen = showsMenu()));
      },
      sidebarToggle() {
        this.sidebarOpen = !this.sidebarOpen;
        if (wideScreen.matches) localStorage.setItem('sidebarOpen', this.sidebarOpen ? '1' : '0');
      },
      themeBindings: {
        'x-bind:class': unfold.themeBindings['x-bind:class'],
        'x-on:keydown.window'(event) {
          if (isShortcut(event)) unfold.themeBindings['x-on:keydown.window'].call(this, event);
        },
      },
    };
  });
});
