//go:build !linux && !darwin

package marks

// bootID returns "", because this system does not identify its boots.
func bootID() string { return "" }
