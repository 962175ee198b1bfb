package checkpoint

import "fmt"

// ReadSealed returns what Save wrote. ok is false if the file is missing or corrupt; an error means that it could not
// be read.
func ReadSealed(path string) (body []byte, ok bool, err error) {
	body, err = read(path)
	if err != nil && ignoreNotExist(err) != nil && !isCorrupt(err) {
		return nil, false, fmt.Errorf("read %s: %w", path, err)
	}
	return body, err == nil, nil
}
