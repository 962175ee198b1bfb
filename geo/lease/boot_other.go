//go:build !linux

package lease

import "time"

func boot() Clock { return runtimeClock{time.Now()} }
