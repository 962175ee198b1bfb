//go:build !linux

package clock

import "time"

func boot() Clock { return runtimeClock{time.Now()} }
