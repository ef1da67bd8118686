/* The entry point of the folder and search pages. */

import { listenForArchives } from './archive.js';
import { byId, checkReach } from './console.js';
import { listenForDeletions } from './deletion.js';
import { listenForDialogs } from './dialogs.js';
import { showFolderSizes } from './folder_sizes.js';
import { listenForSearch } from './live_search.js';
import { listenForMoves } from './move.js';
import { listenForPanel } from './panel.js';
import { listenForSelection } from './selection.js';
import { listenForSharing } from './summary.js';
import { listenForUndo } from './undo.js';
import { listenForUploads } from './uploads.js';

listenForDialogs();
listenForUploads();
listenForSelection();
listenForDeletions();
listenForMoves();
listenForArchives();
listenForSearch();
listenForPanel();
listenForSharing();
listenForUndo();
checkReach();
showFolderSizes();
// Searches and uploads replace the listing.
new MutationObserver(showFolderSizes).observe(byId('results'), { childList: true });
