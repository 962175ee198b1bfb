//go:build !linux

package checkpoint

func birthTime(string) int64 { return 0 }
