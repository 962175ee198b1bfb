// Package netlab is a wide-area network for tests, which carries IP packets. Unlike a TCP proxy, it exposes the kernel's
// congestion control to delay, loss, queues and the MTU.
//
// Each host is a network namespace whose only interface is a TUN device, and the test's process routes between them. Hosts of
// one site reach each other directly. Hosts of different sites share one [Path] in each direction. Routes select cubic, as
// on most servers, whatever this kernel's default is.
//
// It needs Linux, root, ip and nsenter. The namespaces have no names, so they end with the test's processes.
package netlab
