/* Record how much of each file a program has synced, so that a loss of power can be imitated.

   Hearsay preloads this library into the processes of a node.  After each fsync or fdatasync that
   succeeds, it appends a record to the file that HEARSAY_SYNCS names: the device and the inode of
   the synced file, and its size before the call.  The file is durable up to that size.

   Other ways to sync (sync, syncfs, msync, O_SYNC) do not reveal which file is durable up to which
   size.  They append a record of zeros, which means that Hearsay cannot know what would be lost. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static char log_path[4096];

__attribute__((constructor)) static void remember_log(void) {
    const char *named = getenv("HEARSAY_SYNCS"); /* The program may clear its environment later. */
    if (named != NULL)
        snprintf(log_path, sizeof log_path, "%s", named);
}

static void record(uint64_t device, uint64_t inode, uint64_t size) {
    const uint64_t fields[] = {device, inode, size};
    const int before = errno;
    /* Open the log each time, because some programs close all descriptors that they do not know. */
    const int log = syscall(SYS_openat, AT_FDCWD, log_path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (log < 0 || write(log, fields, sizeof fields) != sizeof fields) {
        fprintf(stderr, "hearsay: a sync cannot be recorded in %s: %m\n", log_path);
        abort(); /* Without the record, Hearsay would discard data that was synced. */
    }
    close(log);
    errno = before;
}

static int sync_file(int (*sync)(int), int file) {
    struct stat before;
    const int known = fstat(file, &before);
    const int result = sync(file);
    if (result == 0 && known == 0)
        record(before.st_dev, before.st_ino, before.st_size);
    return result;
}

#define NEXT(function) ((__typeof__(&function))dlsym(RTLD_NEXT, #function))

int fsync(int file) { return sync_file(NEXT(fsync), file); }
int fdatasync(int file) { return sync_file(NEXT(fdatasync), file); }

static void synced_otherwise(void) { record(0, 0, 0); }

void sync(void) {
    NEXT(sync)();
    synced_otherwise();
}

int syncfs(int file) {
    synced_otherwise();
    return NEXT(syncfs)(file);
}

int msync(void *start, size_t length, int flags) {
    if (flags & MS_SYNC)
        synced_otherwise();
    return NEXT(msync)(start, length, flags);
}

/* Each write to a file that was opened with O_SYNC or O_DSYNC is synced at once. */
#define OPEN(function, parameters, arguments)                                                      \
    int function parameters {                                                                      \
        va_list more;                                                                              \
        va_start(more, flags);                                                                     \
        const mode_t mode = __OPEN_NEEDS_MODE(flags) ? va_arg(more, mode_t) : 0;                   \
        va_end(more);                                                                              \
        if (flags & O_DSYNC) /* O_SYNC includes this bit. */                                       \
            synced_otherwise();                                                                    \
        return NEXT(function) arguments;                                                           \
    }

OPEN(open, (const char *path, int flags, ...), (path, flags, mode))
OPEN(open64, (const char *path, int flags, ...), (path, flags, mode))
OPEN(openat, (int directory, const char *path, int flags, ...), (directory, path, flags, mode))
OPEN(openat64, (int directory, const char *path, int flags, ...), (directory, path, flags, mode))
