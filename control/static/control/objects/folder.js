/* The entry point of the folder and search pages. */

import { listenForArchives } from './archive.js';
import { checkReach } from './console.js';
import { listenForDeletions } from './deletion.js';
import { listenForDialogs } from './dialogs.js';
import { listenForSearch } from './live_search.js';
import { listenForPanel } from './panel.js';
import { listenForSelection } from './selection.js';
import { listenForSharing } from './summary.js';
import { listenForUploads } from './uploads.js';

listenForDialogs();
listenForUploads();
listenForSelection();
listenForDeletions();
listenForArchives();
listenForSearch();
listenForPanel();
listenForSharing();
checkReach();
