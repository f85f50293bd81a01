/* SPDX-License-Identifier: GPL-2.0-only */
/* The time, as the kernel leaves it for the vDSO at the end of a process's shared page. */
struct clock_slot {
	unsigned long monotonic, wall, reads;
};

#define CLOCK_SLOT_OFFSET (4096 - sizeof(struct clock_slot))
#define CLOCK_SLOT_MARK 0x68656172736c6f74UL /* Replaced by the slot's address at boot. */
#define CLOCK_READS_MAX 64 /* Then a read enters the kernel, so that a loop on the clock ends. */
