//go:build !linux && !darwin

package checkpoint

// bootID returns "", because this system does not identify its boots.
func bootID() string { return "" }
