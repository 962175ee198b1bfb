//go:build !linux

package membudget

import "net"

func limitUnsent(*net.TCPConn, int) {}
