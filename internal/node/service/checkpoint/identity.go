package checkpoint

import (
	"crypto/rand"
	"os"
)

// identity distinguishes a directory from a copy of it.
type identity struct {
	// ID is the content of the file.
	ID     string `json:"id"`
	Inode  uint64 `json:"inode"`
	Device uint64 `json:"device"`
	// Modified is the file's modification time in Unix nanoseconds. The file is never rewritten, so only copying
	// changes it.
	Modified int64 `json:"modified"`
	// Born is when the file was created, or 0 if that is unknown. A copy can get the inode and modification time of a
	// deleted original, but not this.
	Born int64 `json:"born,omitempty"`
}

// copied reports whether now describes a different file than i. It ignores the device, whose number may change.
func (i identity) copied(now identity) bool {
	recreated := i.Born != 0 && now.Born != 0 && i.Born != now.Born
	return i.ID != now.ID || i.Inode != now.Inode || i.Modified != now.Modified || recreated
}

// identify returns the identity of the file at path, creating the file if it cannot be read. The directory then
// counts as a copy, whose logs are recovered, which is safer than not starting.
func identify(path string) (identity, error) {
	body, err := Load(path)
	if err != nil {
		body = []byte(rand.Text())
		if err := Save(path, body); err != nil {
			return identity{}, err
		}
	}
	info, err := os.Stat(path)
	if err != nil {
		return identity{}, err
	}
	i := identity{ID: string(body), Modified: info.ModTime().UnixNano(), Born: birthTime(path)}
	i.Inode, i.Device = fileID(info)
	return i, nil
}

// wasCopied reports whether a file was created after its last modification. A tool such as rsync does that when it reverts
// only the files that have changed, which never include the identity.
func wasCopied(path string) bool {
	info, err := os.Stat(path)
	return err == nil && birthTime(path) > info.ModTime().UnixNano()
}
