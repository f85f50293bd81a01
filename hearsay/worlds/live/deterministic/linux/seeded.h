/* SPDX-License-Identifier: GPL-2.0-only */
/* What the hooks in hooks.toml call. */
struct uml_pt_regs;
long seeded_bytes(void *buffer, unsigned long size);
int seeded_charge(struct uml_pt_regs *regs);
void seeded_poked(void);
void seeded_show_time(unsigned long shared_page);
void seeded_link_vdso(void *page);
int seeded_emulate(struct uml_pt_regs *regs);
