// SPDX-License-Identifier: GPL-2.0-only
/* A vDSO that reads virtual time without entering the kernel. */
#include <asm/unistd.h>
#include <clock_slot.h>

#define SECOND 1000000000UL
#define WALL_CLOCKS (1 << 0 | 1 << 5)
#define MONOTONIC_CLOCKS (1 << 1 | 1 << 6 | 1 << 7)

int __vdso_clock_gettime(int clock, long *parts);
int __vdso_gettimeofday(long *parts, void *zone);
long __vdso_time(long *seconds);

static inline __attribute__((always_inline)) long read_clock(unsigned int clock, long *parts)
{
	int is_in_slot = clock <= 7 && (WALL_CLOCKS | MONOTONIC_CLOCKS) >> clock & 1;
	struct clock_slot *slot;
	unsigned long now;
	long result;

	asm volatile("movabs %1, %0" : "=r"(slot) : "i"(CLOCK_SLOT_MARK) : "memory");
	if (!is_in_slot || slot->monotonic >= slot->limit) {
		asm volatile("syscall" : "=a"(result) : "0"(__NR_clock_gettime), "D"(clock), "S"(parts)
			     : "rcx", "r11", "memory");
		if (!is_in_slot)
			return result;
	}
	slot->monotonic += CLOCK_READ_NS;
	now = slot->monotonic + (WALL_CLOCKS >> clock & 1 ? slot->wall_offset : 0);
	parts[0] = now / SECOND;
	parts[1] = now % SECOND;
	return 0;
}

int __vdso_clock_gettime(int clock, long *parts)
{
	return read_clock(clock, parts);
}

int __vdso_gettimeofday(long *parts, void *zone)
{
	if (parts && !read_clock(0, parts))
		parts[1] /= 1000;
	return 0;
}

long __vdso_time(long *seconds)
{
	long parts[2];

	read_clock(0, parts);
	if (seconds)
		*seconds = parts[0];
	return parts[0];
}

int clock_gettime(int, long *) __attribute__((weak, alias("__vdso_clock_gettime")));
int gettimeofday(long *, void *) __attribute__((weak, alias("__vdso_gettimeofday")));
long time(long *) __attribute__((weak, alias("__vdso_time")));
