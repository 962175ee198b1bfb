package sys

import (
	"os"

	"golang.org/x/sys/unix"
)

func evict(file *os.File) {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // fails only for pipes
}
