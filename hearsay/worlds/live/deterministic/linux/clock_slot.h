/* SPDX-License-Identifier: GPL-2.0-only */
/* The time, as the kernel leaves it for the vDSO at the end of a process's shared page. */
struct clock_slot {
	unsigned long monotonic; /* Each reading advances it, ahead of the kernel's clock. */
	unsigned long wall_offset;
	unsigned long limit; /* From here on a reading enters the kernel, so that other threads run. */
};

#define CLOCK_SLOT_OFFSET (4096 - sizeof(struct clock_slot))
#define CLOCK_SLOT_MARK 0x68656172736c6f74UL /* Replaced by the slot's address at boot. */
#define CLOCK_READ_NS 1024 /* Two readings must differ in microseconds, and as floating point. */
#define CLOCK_LEAD_MAX_NS (64 * CLOCK_READ_NS)
