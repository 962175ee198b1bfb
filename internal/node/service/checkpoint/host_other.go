//go:build !linux && !darwin

package checkpoint

// hostOf returns the zero value, because this system identifies neither its boots nor its mounts.
func hostOf(string) host { return host{} }
