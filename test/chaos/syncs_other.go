//go:build !linux

package chaos

import "errors"

func interceptSyncs(*recorder, func()) (stop func(), err error) { return nil, errors.ErrUnsupported }
