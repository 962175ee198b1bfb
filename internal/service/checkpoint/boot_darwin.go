package checkpoint

import "syscall"

// bootID identifies the host's current bootID, or is "" if that is unknown.
func bootID() string {
	text, err := syscall.Sysctl("kern.bootsessionuuid")
	if err != nil {
		return ""
	}
	return text
}
