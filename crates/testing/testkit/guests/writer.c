/* A virtual machine that writes record n to sector n of its first disk, 20 times a second, and then prints "count n". When it starts again, it
 * continues behind the last record. DIRTY is the number of MiB in which it changes every page each time. Without a disk, it only counts. */

#ifndef DIRTY
#define DIRTY 0
#endif

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long long u64;

__asm__(".section .note, \"a\", @note\n" /* where QEMU enters a kernel in 32-bit mode */
        ".long 4, 4, 18\n.asciz \"Xen\"\n.long start\n"
        ".text\n.globl start\n"
        "start: cli\n mov $stack + 16384, %esp\n lgdt gdtr\n ljmp $8, $1f\n"
        "1: mov $16, %ax\n mov %ax, %ds\n mov %ax, %es\n mov %ax, %ss\n call run\n"
        "tick: push %eax\n mov $0x20, %al\n out %al, $0x20\n pop %eax\n iret\n"
        ".data\n.align 8\n"
        "gdt: .quad 0, 0x00cf9a000000ffff, 0x00cf92000000ffff\n"
        "gdtr: .word 23\n.long gdt\n");
extern char tick[];
u8 stack[16384] __attribute__((aligned(16)));

static inline void out8(u16 port, u8 value) { __asm__ volatile("outb %0, %1" : : "a"(value), "Nd"(port)); }
static inline void out16(u16 port, u16 value) { __asm__ volatile("outw %0, %1" : : "a"(value), "Nd"(port)); }
static inline void out32(u16 port, u32 value) { __asm__ volatile("outl %0, %1" : : "a"(value), "Nd"(port)); }
static inline u8 in8(u16 port) { u8 value; __asm__ volatile("inb %1, %0" : "=a"(value) : "Nd"(port)); return value; }
static inline u16 in16(u16 port) { u16 value; __asm__ volatile("inw %1, %0" : "=a"(value) : "Nd"(port)); return value; }
static inline u32 in32(u16 port) { u32 value; __asm__ volatile("inl %1, %0" : "=a"(value) : "Nd"(port)); return value; }

static void print(const char *text) {
  for (; *text; text++) {
    while (!(in8(0x3fd) & 0x20)) {}
    out8(0x3f8, *text);
  }
}

static void print_number(u32 number) {
  char text[12], *at = text + 11;
  *at = 0;
  do *--at = '0' + number % 10; while (number /= 10);
  print(at);
}

static u32 idt[66] __attribute__((aligned(8)));

static void start_timer(void) {
  static struct { u16 limit; u32 base; } __attribute__((packed)) idtr = {sizeof idt - 1, (u32)idt};
  idt[64] = 8 << 16 | ((u32)tick & 0xffff); /* interrupt 32 */
  idt[65] = ((u32)tick & 0xffff0000) | 0x8e00;
  __asm__ volatile("lidt %0" : : "m"(idtr));
  static const u8 controllers[][2] = {{0x20, 0x11}, {0xa0, 0x11}, {0x21, 32}, {0xa1, 40}, {0x21, 4}, {0xa1, 2}, {0x21, 1}, {0xa1, 1},
                                      {0x21, 0xfe}, {0xa1, 0xff}, {0x43, 0x34}, {0x40, 0x0b}, {0x40, 0xe9}};
  for (u32 i = 0; i < sizeof controllers / 2; i++) out8(controllers[i][0], controllers[i][1]);
  __asm__ volatile("sti");
}

/* A virtio disk with the interface of PCI ports. */
static struct { u64 address; u32 length; u16 flags, next; } *parts;
static volatile struct { u16 flags, index, ring[]; } *available;
static volatile struct { u16 flags, index; } *used;
static u8 queue[1 << 16] __attribute__((aligned(4096)));
static struct { u32 type, reserved; u64 sector; } header;
static u32 record[128];
static volatile u8 status;
static u16 disk;

static u32 *pci(u32 slot, u32 reg) { static u32 value; out32(0xcf8, 0x80000000u | slot << 11 | reg); value = in32(0xcfc); return &value; }

static void find_disk(void) {
  for (u32 slot = 0; slot < 32 && !disk; slot++) {
    if (*pci(slot, 0) != 0x10011af4) continue;
    out32(0xcfc, 0x10011af4);
    u32 command = *pci(slot, 4) | 5; /* ports and access to memory */
    out32(0xcfc, command);
    disk = *pci(slot, 0x10) & ~3u;
  }
  if (!disk) return;
  out8(disk + 18, 0);
  out8(disk + 18, 3);
  out32(disk + 4, 0);
  out16(disk + 14, 0);
  u32 size = in16(disk + 12), ring = (u32)queue + 16 * size;
  parts = (void *)queue;
  available = (void *)ring;
  used = (void *)((ring + 2 * (3 + size) + 4095) & ~4095u);
  available->flags = 1; /* no interrupts */
  out32(disk + 8, (u32)queue >> 12);
  out8(disk + 18, 7);
}

static void transfer(u32 writes, u32 sector) {
  header.type = writes;
  header.sector = sector;
  status = 0xff;
  parts[0].address = (u32)&header, parts[0].length = 16, parts[0].flags = 1, parts[0].next = 1;
  parts[1].address = (u32)record, parts[1].length = 512, parts[1].flags = writes ? 1 : 3, parts[1].next = 2;
  parts[2].address = (u32)&status, parts[2].length = 1, parts[2].flags = 2, parts[2].next = 0;
  __asm__ volatile("" : : : "memory"); /* all requests begin at part 0, which the ring has everywhere */
  available->index++;
  out16(disk + 16, 0);
  while (used->index != available->index) {}
  __asm__ volatile("" : : : "memory");
  if (status) print("the disk has failed\n");
}

void run(void) {
  start_timer();
  find_disk();
  u32 next = 1;
  while (disk && (transfer(0, next), record[0] == next)) next++;
  for (;; next++) {
    __asm__ volatile("hlt");
    for (u32 i = 0; i < (u32)DIRTY << 18; i += 1024) ((volatile u32 *)0x400000)[i] = next + i;
    if (disk) {
      for (u32 i = 0; i < 128; i++) record[i] = next;
      transfer(1, next);
    }
    print("count ");
    print_number(next);
    print("\n");
  }
}
