/* The entry point of an object's page. */

import { checkReach } from './console.js';
import { listenForDeletions } from './deletion.js';
import { listenForDialogs } from './dialogs.js';
import { listenForSharing, loadPreview } from './summary.js';

listenForDialogs();
listenForDeletions();
listenForSharing();
loadPreview();
checkReach();
