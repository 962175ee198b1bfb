//go:build !linux

package sys

import "os"

func evict(*os.File) {}
