/* Whole shards of one drive made durable in one call, without the interpreter's lock.

   Optional: dataplane/shards/store/files.py does the same step by step, and has the reasons. All shards get through a step
   before any begins the next one, and the kernel syncs them side by side: the drive's journal and cache are flushed for
   all of them together.

   A shard has all its bytes before it gets its name, so no reader sees half of it. A free name is taken before the file
   is synced: the journal is then written once for both. After a power loss such a file may lack its bytes, but nothing
   was acknowledged that needs it. Where the name is taken, as in a repair, the file is synced first: what is there stays
   until the new one is durable.

   A directory is opened before it is changed: the kernel tells of a lost write only those that had it open by then. */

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

enum { MAX_SHARDS = 32, MAX_BUFFERS = 8 };
enum { CREATE = 1, WRITE, SYNC, NAME, SYNC_NAME }; /* the steps as native_publish.py names them */

typedef struct {
    const char *temporary, *directory, *name;
    Py_buffer views[MAX_BUFFERS];
    struct iovec buffers[MAX_BUFFERS];
    int held, file, leaf, named;
    int step, error; /* where it failed, and why */
} shard;

static void fail(shard *s, int step, int error) {
    s->step = step;
    s->error = error;
}

static int sync_one(int file, int step) {
    int result;
    do result = step == SYNC ? fdatasync(file) : fsync(file);
    while (result < 0 && errno == EINTR);
    return result;
}

#if defined(__linux__)
/* Of this thread; the kernel frees it when the process ends. */
static _Thread_local aio_context_t queue;

static int have_queue(void) { return queue != 0 || syscall(SYS_io_setup, MAX_SHARDS, &queue) == 0; }

/* Begins a sync for each shard that has not failed and waits for all; returns how many shards, from the first on, were
   seen to. The kernel refuses some files. */
static int sync_side_by_side(shard *shards, int count, int step) {
    struct iocb blocks[MAX_SHARDS], *wanted[MAX_SHARDS];
    struct io_event events[MAX_SHARDS];
    int places[MAX_SHARDS], all = 0;
    for (int i = 0; i < count; i++) {
        if (shards[i].step) continue;
        memset(&blocks[all], 0, sizeof blocks[all]);
        blocks[all].aio_fildes = (unsigned)(step == SYNC ? shards[i].file : shards[i].leaf);
        blocks[all].aio_lio_opcode = step == SYNC ? IOCB_CMD_FDSYNC : IOCB_CMD_FSYNC;
        blocks[all].aio_data = (unsigned)i;
        wanted[all] = &blocks[all];
        places[all++] = i;
    }
    long begun = all ? syscall(SYS_io_submit, queue, (long)all, wanted) : 0;
    if (begun < 0) begun = 0;
    for (long ended = 0; ended < begun;) {
        long got = syscall(SYS_io_getevents, queue, 1L, begun - ended, events, NULL);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) { /* cannot be; nothing is known of them, and what may still come is not for the next call */
            int why = errno;
            for (long i = 0; i < begun; i++) fail(&shards[places[i]], step, why);
            queue = 0;
            break;
        }
        for (long i = 0; i < got; i++)
            if ((long long)events[i].res < 0) fail(&shards[events[i].data], step, (int)-events[i].res);
        ended += got;
    }
    return begun < all ? places[begun] : count;
}
#else
static int have_queue(void) { return 0; }
static int sync_side_by_side(shard *shards, int count, int step) { return 0; }
#endif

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

static void sync_all(shard *shards, int count, int step) {
    for (int i = count > 1 ? sync_side_by_side(shards, count, step) : 0; i < count; i++)
        if (!shards[i].step && sync_one(step == SYNC ? shards[i].file : shards[i].leaf, step) < 0) fail(&shards[i], step, errno);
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

static void publish_all(shard *shards, int count) {
    shard *end = shards + count;
    for (shard *s = shards; s < end; s++) {
        s->file = open(s->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (s->file < 0) fail(s, CREATE, errno);
        else if (write_all(s) < 0) fail(s, WRITE, errno);
        else if ((s->leaf = open(s->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) >= 0) take_free_name(s);
    }
    sync_all(shards, count, SYNC);
    for (shard *s = shards; s < end; s++) {
        if (s->step && s->named) drop_name(s);
        if (s->step || s->named) continue;
        if (s->leaf < 0 || renameat(AT_FDCWD, s->temporary, s->leaf, s->name) < 0) fail(s, NAME, s->leaf < 0 ? ENOENT : errno);
    }
    sync_all(shards, count, SYNC_NAME);
    for (shard *s = shards; s < end; s++) {
        if (s->file >= 0) close(s->file);
        if (s->leaf >= 0) close(s->leaf);
    }
}

/* Fills in a shard from (temporary, directory, name, buffers). */
static int take(shard *s, PyObject *item) {
    PyObject *buffers;
    s->file = s->leaf = -1;
    if (!PyArg_ParseTuple(item, "yyyO!", &s->temporary, &s->directory, &s->name, &PyTuple_Type, &buffers)) return 0;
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
    if (count > 1 && !have_queue()) Py_RETURN_NONE;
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

static PyMethodDef functions[] = {
    {"publish", publish, METH_VARARGS, "Makes whole shards durable: for each the step that failed, and why."},
    {NULL, NULL, 0, NULL},
};
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "_publish", NULL, -1, functions, NULL, NULL, NULL, NULL};
PyMODINIT_FUNC PyInit__publish(void) { return PyModule_Create(&module); }
