/* Makes the shards of one drive durable with as few flushes as possible, in one call and without the GIL.

   The extension is optional: dataplane/shards/store/files.py does the same step by step. Here, the data of all shards is
   first written to the drive. Each then gets its name, and all files and directories are synced concurrently, so that a
   journaling file system serves them with one commit. Nothing depends on that: each of them is synced explicitly.

   A shard has all its bytes before it gets its name, so no reader sees half of it. After a power loss, a file that was
   named but not synced may lack its bytes, but nothing that needs it was acknowledged. If the name is taken, as in a
   repair, the file is synced first, so that the previous one stays until the new one is durable.

   A directory is opened before it is changed, because the kernel reports a lost write only on descriptors that were open
   at the time. */

#define Py_LIMITED_API 0x030b0000
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>
#if defined(__linux__)
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#endif

enum { MAX_SHARDS = 32, MAX_SYNCS = 2 * MAX_SHARDS, MAX_BUFFERS = 8 };
enum { CREATE = 1, WRITE, SYNC, NAME, SYNC_NAME }; /* the steps as native_publish.py names them */

typedef struct {
    const char *temporary, *directory, *name;
    Py_buffer views[MAX_BUFFERS];
    struct iovec buffers[MAX_BUFFERS];
    int held, file, leaf, named, is_borrowed;
    int step, error; /* where it failed, and why */
} shard;

static void fail(shard *s, int step, int error) {
    s->step = step;
    s->error = error;
}

typedef struct {
    int descriptor, is_file, error;
} sync_request;

static void sync_one(sync_request *request) {
    int result;
    do result = request->is_file ? fdatasync(request->descriptor) : fsync(request->descriptor);
    while (result < 0 && errno == EINTR);
    request->error = result < 0 ? errno : 0;
}

#if defined(__linux__)
/* Return this thread's queue for `count` requests, or 0. The kernel frees it when the process ends. Most threads need
   only the small one, which matters because all programs of a machine share a limit on their total size. */
static aio_context_t *queue_for(int count) {
    static _Thread_local aio_context_t small, large;
    aio_context_t *queue = count <= 2 ? &small : &large;
    return *queue != 0 || syscall(SYS_io_setup, count <= 2 ? 2 : MAX_SYNCS, queue) == 0 ? queue : NULL;
}

/* Run the requests concurrently, and return how many of them, from the first on, have been handled. The kernel refuses
   some files. */
static int sync_concurrently(sync_request *requests, int count) {
    struct iocb blocks[MAX_SYNCS], *wanted[MAX_SYNCS];
    struct io_event events[MAX_SYNCS];
    aio_context_t *queue = queue_for(count);
    for (int i = 0; i < count; i++) {
        memset(&blocks[i], 0, sizeof blocks[i]);
        blocks[i].aio_fildes = (unsigned)requests[i].descriptor;
        blocks[i].aio_lio_opcode = requests[i].is_file ? IOCB_CMD_FDSYNC : IOCB_CMD_FSYNC;
        blocks[i].aio_data = (unsigned)i;
        wanted[i] = &blocks[i];
    }
    long begun = queue ? syscall(SYS_io_submit, *queue, (long)count, wanted) : 0;
    if (begun < 0) begun = 0;
    for (long ended = 0; ended < begun;) {
        long got = syscall(SYS_io_getevents, *queue, begun - ended, begun - ended, events, NULL);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) { /* The outcomes are unknown, and late events must not reach the next call. */
            for (long i = 0; i < begun; i++) requests[i].error = errno;
            *queue = 0;
            break;
        }
        for (long i = 0; i < got; i++) requests[events[i].data].error = events[i].res < 0 ? (int)-events[i].res : 0;
        ended += got;
    }
    return (int)begun;
}

/* Start writing a file's data to the drive, or wait until that is done. Waiting consumes the report of a failed write,
   so it must not be ignored. A system without this call leaves everything to the sync. */
static int write_back(int file, int waits) {
    unsigned flags = SYNC_FILE_RANGE_WRITE | (waits ? SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER : 0);
    return sync_file_range(file, 0, 0, flags) == 0 || errno == ENOSYS || errno == EOPNOTSUPP ? 0 : -1;
}
#else
static void *queue_for(int count) { return NULL; }
static int sync_concurrently(sync_request *requests, int count) { return 0; }
static int write_back(int file, int waits) { return 0; }
#endif

static void sync_all(sync_request *requests, int count) {
    for (int i = count > 1 ? sync_concurrently(requests, count) : 0; i < count; i++) sync_one(&requests[i]);
}

/* Gives the file its name unless something has it. */
static void take_free_name(shard *s) {
#if defined(__linux__) && defined(SYS_renameat2)
    s->named = syscall(SYS_renameat2, AT_FDCWD, s->temporary, s->leaf, s->name, 1 /* RENAME_NOREPLACE */) == 0;
#endif
}

/* Removes the name of a file that could not be synced, unless a repair has taken it since. */
static void drop_name(shard *s) {
    struct stat own, found;
    if (fstat(s->file, &own) == 0 && fstatat(s->leaf, s->name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        own.st_ino == found.st_ino && own.st_dev == found.st_dev)
        unlinkat(s->leaf, s->name, 0);
}

/* Writes all buffers, whatever the kernel takes at once. */
static int write_all(shard *s) {
    struct iovec *next = s->buffers;
    int left = s->held;
    while (left > 0) {
        ssize_t done = writev(s->file, next, left);
        if (done < 0 && errno == EINTR) continue;
        if (done < 0) return -1;
        while (left > 0 && (size_t)done >= next->iov_len) done -= (ssize_t)next->iov_len, next++, left--;
        if (left > 0) next->iov_base = (char *)next->iov_base + done, next->iov_len -= (size_t)done;
    }
    return 0;
}

/* Sync the files of the shards that have not failed, if `files` is set, and the directories of those with `named`. */
static void sync_shards(shard *shards, int count, int files, int named) {
    sync_request requests[MAX_SYNCS];
    shard *owners[MAX_SYNCS];
    int all = 0;
    for (shard *s = shards; files && s < shards + count; s++)
        if (!s->step) owners[all] = s, requests[all++] = (sync_request){s->file, 1, 0};
    for (shard *s = shards; s < shards + count; s++)
        if (!s->step && s->named == named) owners[all] = s, requests[all++] = (sync_request){s->leaf, 0, 0};
    sync_all(requests, all);
    for (int i = 0; i < all; i++)
        if (requests[i].error && !owners[i]->step) fail(owners[i], requests[i].is_file ? SYNC : SYNC_NAME, requests[i].error);
}

static void publish_all(shard *shards, int count) {
    shard *end = shards + count;
    for (shard *s = shards; s < end; s++) {
        if (!s->is_borrowed) s->file = open(s->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (s->file < 0) fail(s, CREATE, errno);
        else if (write_all(s) < 0) fail(s, WRITE, errno);
        else if (count > 1 && write_back(s->file, 0) < 0) fail(s, SYNC, errno);
    }
    for (shard *s = shards; s < end; s++) {
        if (s->step) continue;
        if (write_back(s->file, 1) < 0) fail(s, SYNC, errno);
        else if ((s->leaf = open(s->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) >= 0) take_free_name(s);
    }
    sync_shards(shards, count, 1, 1);
    for (shard *s = shards; s < end; s++) {
        if (s->step == SYNC && s->named) drop_name(s);
        if (s->step || s->named) continue;
        if (s->leaf < 0 || renameat(AT_FDCWD, s->temporary, s->leaf, s->name) < 0) fail(s, NAME, s->leaf < 0 ? ENOENT : errno);
    }
    sync_shards(shards, count, 0, 0);
    for (shard *s = shards; s < end; s++) {
        if (s->file >= 0 && !s->is_borrowed) close(s->file);
        if (s->leaf >= 0) close(s->leaf);
    }
}

/* Fill in a shard from a `WholeShard` of native_publish.py. */
static int take(shard *s, PyObject *item) {
    PyObject *buffers;
    s->leaf = -1;
    if (!PyArg_ParseTuple(item, "yyyO!i", &s->temporary, &s->directory, &s->name, &PyTuple_Type, &buffers, &s->file)) return 0;
    s->is_borrowed = s->file >= 0;
    Py_ssize_t count = PyTuple_Size(buffers);
    if (count > MAX_BUFFERS) {
        PyErr_Format(PyExc_ValueError, "a shard has at most %d buffers", MAX_BUFFERS);
        return 0;
    }
    for (; s->held < count; s->held++) {
        Py_buffer *view = &s->views[s->held];
        if (PyObject_GetBuffer(PyTuple_GetItem(buffers, s->held), view, PyBUF_SIMPLE) < 0) return 0;
        s->buffers[s->held] = (struct iovec){view->buf, (size_t)view->len};
    }
    return 1;
}

static PyObject *outcomes(const shard *shards, Py_ssize_t count) {
    PyObject *result = PyTuple_New(count);
    for (Py_ssize_t i = 0; result != NULL && i < count; i++) {
        PyObject *one = Py_BuildValue("ii", shards[i].step, shards[i].error);
        if (one != NULL) {
            PyTuple_SetItem(result, i, one);
        } else {
            Py_DECREF(result);
            result = NULL;
        }
    }
    return result;
}

/* publish(shards): see native_publish.py. */
static PyObject *publish(PyObject *self, PyObject *arguments) {
    PyObject *items, *result = NULL;
    (void)self;
    if (!PyArg_ParseTuple(arguments, "O!", &PyTuple_Type, &items)) return NULL;
    Py_ssize_t count = PyTuple_Size(items);
    if (count > MAX_SHARDS) {
        PyErr_Format(PyExc_ValueError, "at most %d shards are published at once", MAX_SHARDS);
        return NULL;
    }
    if (count > 1 && !queue_for(2 * (int)count)) Py_RETURN_NONE;
    shard *shards = PyMem_Calloc(MAX_SHARDS, sizeof(shard));
    if (shards == NULL) return PyErr_NoMemory();
    int good = 1;
    for (Py_ssize_t i = 0; good && i < count; i++) good = take(&shards[i], PyTuple_GetItem(items, i));
    if (good) {
        Py_BEGIN_ALLOW_THREADS
        publish_all(shards, (int)count);
        Py_END_ALLOW_THREADS
        result = outcomes(shards, count);
    }
    for (Py_ssize_t i = 0; i < count; i++)
        while (shards[i].held > 0) PyBuffer_Release(&shards[i].views[--shards[i].held]);
    PyMem_Free(shards);
    return result;
}

/* sync_directories(descriptors): see native_publish.py. */
static PyObject *sync_directories(PyObject *self, PyObject *arguments) {
    PyObject *items;
    sync_request requests[MAX_SYNCS];
    (void)self;
    if (!PyArg_ParseTuple(arguments, "O!", &PyTuple_Type, &items)) return NULL;
    Py_ssize_t count = PyTuple_Size(items);
    if (count > MAX_SYNCS) return PyErr_Format(PyExc_ValueError, "at most %d directories are synced at once", MAX_SYNCS);
    for (Py_ssize_t i = 0; i < count; i++) {
        requests[i] = (sync_request){(int)PyLong_AsLong(PyTuple_GetItem(items, i)), 0, 0};
        if (PyErr_Occurred()) return NULL;
    }
    Py_BEGIN_ALLOW_THREADS
    sync_all(requests, (int)count);
    Py_END_ALLOW_THREADS
    PyObject *errors = PyList_New(count);
    for (Py_ssize_t i = 0; errors != NULL && i < count; i++) {
        PyObject *error = PyLong_FromLong(requests[i].error);
        if (error == NULL || PyList_SetItem(errors, i, error) < 0) Py_CLEAR(errors);
    }
    return errors;
}

static PyMethodDef functions[] = {
    {"sync_directories", sync_directories, METH_VARARGS, "Sync open directories concurrently, and return each errno or 0."},
    {"publish", publish, METH_VARARGS, "Makes whole shards durable: for each the step that failed, and why."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_publish", NULL, -1, functions, NULL, NULL, NULL, NULL};
PyMODINIT_FUNC PyInit__publish(void) { return PyModule_Create(&module); }
