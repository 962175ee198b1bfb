package marks

import "fmt"

// ReadSealed returns what Save wrote. A file that is missing or damaged has
// ok false; an error says that it could not be read.
func ReadSealed(path string) (body []byte, ok bool, err error) {
	body, err = read(path)
	if err != nil && passOver(err) != nil && !isDamaged(err) {
		return nil, false, fmt.Errorf("read %s: %w", path, err)
	}
	return body, err == nil, nil
}
