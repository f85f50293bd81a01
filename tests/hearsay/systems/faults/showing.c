/* For each line of input, print the seconds that time, gettimeofday and both clocks show.
 *
 * "f" goes on in a forked child.  "w" starts threads that read the monotonic clock all the time,
 * and abort if it goes back or leaps by a year.  With -DGO the program looks like Go with cgo, and
 * finds clock_gettime in the vDSO by itself; it uses that for the third number.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#ifdef GO
__attribute__((section(".go.buildinfo"), used)) char build[] = "go";
#endif

static _Atomic long latest;

static void *watch(void *unused) {
    for (struct timespec now;;) {
        long before = latest;
        clock_gettime(CLOCK_MONOTONIC, &now);
        long ns = now.tv_sec * 1000000000 + now.tv_nsec;
        if (ns < before || (before && ns - before > 31536000000000000)) abort();
        latest = ns;
    }
}

int main(void) {
    int (*read_clock)(clockid_t, struct timespec *) = clock_gettime;
#ifdef GO
    read_clock = dlsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), "__vdso_clock_gettime");
#endif
    for (char line[8]; fgets(line, sizeof line, stdin); fflush(stdout)) {
        pthread_t thread;
        struct timeval day;
        struct timespec wall, steady;
        if (*line == 'f' && fork()) return wait(NULL) < 0;
        for (int n = 0; *line == 'w' && n < 2; n++) pthread_create(&thread, NULL, watch, NULL);
        gettimeofday(&day, NULL);
        read_clock(CLOCK_REALTIME, &wall);
        clock_gettime(CLOCK_MONOTONIC, &steady);
        printf("%ld %ld.%06ld %ld.%09ld %ld.%09ld\n", time(NULL), day.tv_sec, day.tv_usec,
               wall.tv_sec, wall.tv_nsec, steady.tv_sec, steady.tv_nsec);
    }
}
