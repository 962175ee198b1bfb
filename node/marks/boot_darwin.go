package marks

import "syscall"

// bootID identifies the host's current boot, or is "" if that is unknown.
func boot() string {
	text, err := syscall.Sysctl("kern.bootsessionuuid")
	if err != nil {
		return ""
	}
	return text
}
