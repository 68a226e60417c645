// Package platforms tests the programs on other systems than Debian on x86-64, as far as such a machine
// can: by cross-compiling, under Wine, under QEMU, and in a checkout as Git makes it on Windows. Its
// costly tests are the part soak-platforms, and install the Debian packages that they need.
package platforms
