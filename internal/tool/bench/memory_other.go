//go:build !linux

package bench

func warmMemory(int) error { return nil }
