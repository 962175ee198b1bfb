//go:build !linux

package lab

import "errors"

// Usage is supported only on Linux.
func (p *Process) Usage() (Usage, error) { return Usage{}, errors.ErrUnsupported }
