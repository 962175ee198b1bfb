package sys

import (
	"context"
	"net"
)

// IsLocalHost reports whether host, a name or an IP address, refers to this machine.
func IsLocalHost(ctx context.Context, host string) bool {
	resolved, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // an unknown name has no addresses
	interfaces, _ := net.InterfaceAddrs()                        // without them, only loopback addresses match
	for _, ip := range resolved {
		if ip.IsLoopback() {
			return true
		}
		for _, address := range interfaces {
			if network, ok := address.(*net.IPNet); ok && network.IP.Equal(ip) {
				return true
			}
		}
	}
	return false
}
