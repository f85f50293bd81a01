/* Make a program's disk appear full.

   Hearsay preloads this library into the processes of a node.  HEARSAY_FULL names a marker file,
   and the disk is full while that file exists.  Then each call that would extend a file below the
   directory HEARSAY_DISK fails with ENOSPC.  Each refused call appends a byte to the marker file,
   so its size tells Hearsay how many calls were refused. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static char full_path[4096], disk[4096];

__attribute__((constructor)) static void remember_paths(void) {
    const char *full = getenv("HEARSAY_FULL"), *directory = getenv("HEARSAY_DISK");
    if (full != NULL && directory != NULL) { /* The program may clear its environment later. */
        snprintf(full_path, sizeof full_path, "%s", full);
        snprintf(disk, sizeof disk, "%s/", directory);
    }
}

static bool is_on_disk(int file) {
    char link[32], path[sizeof disk] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && strncmp(path, disk, strlen(disk)) == 0;
}

/* Return whether the disk is full and `file` would need more room for `count` bytes at `offset`, or
   at its current position if `offset` is -1.  If so, count the call and set errno. */
static bool refuses(int file, off_t offset, size_t count) {
    const int before = errno;
    struct stat now;
    bool refused = false;
    /* Never refuse stdout or stderr: they go to the node's log, which Hearsay reads. */
    const int full = file <= STDERR_FILENO
                         ? -1
                         : syscall(SYS_openat, AT_FDCWD, full_path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (full >= 0) {
        if (count > 0 && fstat(file, &now) == 0 && S_ISREG(now.st_mode) && is_on_disk(file)) {
            if (offset < 0)
                offset = fcntl(file, F_GETFL) & O_APPEND ? now.st_size : lseek(file, 0, SEEK_CUR);
            refused = offset + (off_t)count > now.st_size;
        }
        if (refused)
            syscall(SYS_write, full, "x", 1);
        close(full);
    }
    errno = refused ? ENOSPC : before;
    return refused;
}

static size_t total(const struct iovec *parts, int number) {
    size_t bytes = 0;
    for (int part = 0; part < number; part++)
        bytes += parts[part].iov_len;
    return bytes;
}

/* Replace a function of the C library by one that returns `failure` if the call is refused.  The
   original is looked up only once, since signal handlers may call these functions, too. */
#define REPLACE(type, function, parameters, arguments, refused, failure)                           \
    type function parameters {                                                                     \
        static __typeof__(&function) original;                                                     \
        if (original == NULL)                                                                      \
            original = (__typeof__(&function))dlsym(RTLD_NEXT, #function);                         \
        return refused ? failure : original arguments;                                             \
    }
#define REPLACE_BOTH(type, function, ...)                                                          \
    REPLACE(type, function, __VA_ARGS__)                                                           \
    REPLACE(type, function##64, __VA_ARGS__)

REPLACE(ssize_t, write, (int file, const void *data, size_t count), (file, data, count),
        refuses(file, -1, count), -1)
REPLACE(ssize_t, writev, (int file, const struct iovec *parts, int number), (file, parts, number),
        refuses(file, -1, total(parts, number)), -1)
REPLACE_BOTH(ssize_t, pwrite, (int file, const void *data, size_t count, off_t offset),
             (file, data, count, offset), refuses(file, offset, count), -1)
REPLACE_BOTH(ssize_t, pwritev, (int file, const struct iovec *parts, int number, off_t offset),
             (file, parts, number, offset), refuses(file, offset, total(parts, number)), -1)
REPLACE(ssize_t, pwritev2,
        (int file, const struct iovec *parts, int number, off_t offset, int flags),
        (file, parts, number, offset, flags), refuses(file, offset, total(parts, number)), -1)
REPLACE(ssize_t, pwritev64v2,
        (int file, const struct iovec *parts, int number, off_t offset, int flags),
        (file, parts, number, offset, flags), refuses(file, offset, total(parts, number)), -1)
REPLACE_BOTH(int, ftruncate, (int file, off_t size), (file, size), refuses(file, 0, size), -1)
REPLACE_BOTH(int, fallocate, (int file, int mode, off_t offset, off_t size),
             (file, mode, offset, size),
             !(mode & FALLOC_FL_KEEP_SIZE) && refuses(file, offset, size), -1)
REPLACE_BOTH(int, posix_fallocate, (int file, off_t offset, off_t size), (file, offset, size),
             refuses(file, offset, size), ENOSPC)
