/* Reports the browser's time zone, starting on the sign-in page, so that the server can format times in it. */

document.cookie = `anvil_time_zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}; path=/; max-age=31536000; samesite=lax`;
