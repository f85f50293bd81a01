/* For each line of input, print the seconds that time, gettimeofday and both clocks show.
 *
 * "raw" does without the vDSO.  "fork" goes on in a forked child.
 * "watch" starts threads that read the monotonic clock all the
 * time, by the vDSO and by the system call, and abort if it goes back or leaps by a minute.  The
 * other words first wait in some way, and abort unless that ends as it would on Linux.
 */
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000L
#define WAIT 20000000L

static _Atomic long latest;
static sem_t semaphore;

static long now(clockid_t clock, int by_call) {
    struct timespec time;
    by_call ? syscall(SYS_clock_gettime, clock, &time) : clock_gettime(clock, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static void *watch(void *by_call) {
    for (;;) {
        long before = latest, ns = now(CLOCK_MONOTONIC, by_call != NULL);
        assert(!before || (before <= ns && ns - before < 60 * SECOND));
        latest = ns;
    }
}

static void time_out(const char *how, clockid_t clock) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    long end = now(clock, 0) + WAIT, ticks;
    struct itimerspec timer = {.it_value = {end / SECOND, end % SECOND}};
    struct timespec *deadline = &timer.it_value;
    if (!strcmp(how, "condition")) {
        pthread_mutex_lock(&lock);
        assert(pthread_cond_clockwait(&never, &lock, clock, deadline) == ETIMEDOUT);
        pthread_mutex_unlock(&lock);
    } else if (!strcmp(how, "until")) {
        assert(!clock_nanosleep(clock, TIMER_ABSTIME, deadline, NULL));
    } else if (!strcmp(how, "sleep")) {
        assert(!usleep(WAIT / 1000));
    } else {
        int file = timerfd_create(clock, 0);
        assert(!timerfd_settime(file, TFD_TIMER_ABSTIME, &timer, NULL));
        assert(read(file, &ticks, sizeof ticks) > 0 && !close(file));
    }
    assert(now(clock, 0) >= end);
    assert(deadline->tv_sec * SECOND + deadline->tv_nsec == end);
}

static void ignore(int number) { (void)number; }

static void *post(void *unused) {
    usleep(WAIT / 1000);
    sem_post(&semaphore);
    return unused;
}

static void wait_a_day(int for_signal) {
    struct timespec deadline = {time(NULL) + 86400, 0};
    struct itimerval ticks = {{0, WAIT / 1000}, {0, WAIT / 1000}}, none = {0};
    pthread_t thread;
    signal(SIGALRM, ignore);
    for_signal ? setitimer(ITIMER_REAL, &ticks, NULL) : pthread_create(&thread, NULL, post, NULL);
    int failed = sem_timedwait(&semaphore, &deadline);
    assert(for_signal ? failed && errno == EINTR : !failed);
    setitimer(ITIMER_REAL, &none, NULL);
}

int main(void) {
    sem_init(&semaphore, 0, 0);
    for (char line[16]; fgets(line, sizeof line, stdin); fflush(stdout)) {
        pthread_t thread;
        struct timeval day;
        line[strlen(line) - 1] = 0;
        int is_raw = !strcmp(line, "raw");
        if (!strcmp(line, "fork")) {
            if (fork()) return wait(NULL) < 0;
        } else if (!strcmp(line, "watch")) {
            pthread_create(&thread, NULL, watch, NULL);
            pthread_create(&thread, NULL, watch, &thread);
        } else if (!strcmp(line, "posix timer") || !strcmp(line, "disarm")) {
            struct itimerspec setting = {.it_value = {*line == 'p' ? time(NULL) + 86400 : 0, 0}};
            timer_t timer;
            timer_create(CLOCK_REALTIME, NULL, &timer);
            timer_settime(timer, TIMER_ABSTIME, &setting, NULL);
        } else if (!strcmp(line, "post") || !strcmp(line, "signal")) {
            wait_a_day(*line == 's');
        } else if (!strcmp(line, "a day")) {
            assert(sem_timedwait(&semaphore, &(struct timespec){time(NULL) + 86400, 0}));
        } else if (*line && !is_raw) {
            time_out(line, CLOCK_REALTIME);
            time_out(line, CLOCK_MONOTONIC);
        }
        gettimeofday(&day, NULL);
        if (is_raw) syscall(SYS_gettimeofday, &day, NULL);
        printf("%ld %ld.%06ld %lde-9 %lde-9\n", is_raw ? syscall(SYS_time, NULL) : time(NULL),
               day.tv_sec, day.tv_usec, now(CLOCK_REALTIME, is_raw), now(CLOCK_MONOTONIC, is_raw));
    }
}
