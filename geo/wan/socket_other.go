//go:build !linux

package wan

import (
	"errors"
	"net"
	"syscall"
)

func SelectBBR(*net.TCPConn) bool                 { return false }
func CheckBBR() error                             { return errors.ErrUnsupported }
func ReadCounters(*net.TCPConn) (Counters, error) { return Counters{}, errors.ErrUnsupported }
func LimitMTU(syscall.RawConn, string, int) error { return errors.ErrUnsupported }
func ReceiveLimits() string                       { return "" }
func restartBBR(*net.TCPConn)                     {}
func congestionOf(*net.TCPConn) string            { return "" }
