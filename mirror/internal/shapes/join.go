package shapes

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// ErrDamaged indicates that the input is not a Splitter's output for the given length.
var ErrDamaged = errors.New("its shapes do not match its texts")

// Join reverses a Splitter and writes the result, of the given length, to dst[:0].
func Join(dst, split []byte, length int) ([]byte, error) {
	if cap(dst) < length {
		dst = make([]byte, length)
	}
	j := joiner{out: dst[:length], texts: split}
	plan := j.take(&j.texts, j.number(&j.texts))
	var shapes [][]byte
	for !j.corrupt && len(plan) > 0 {
		switch step := j.number(&plan); {
		case step == stepText:
			j.put(j.take(&j.texts, j.number(&plan)))
		case step == stepNewShape && len(shapes) < maxShapes:
			shapes = append(shapes, j.take(&plan, j.number(&plan)))
			j.fill(shapes[len(shapes)-1])
		case step >= stepShape && step-stepShape < uint64(len(shapes)):
			j.fill(shapes[step-stepShape])
		default:
			j.corrupt = true
		}
	}
	if j.corrupt || len(j.out) > 0 || len(j.texts) > 0 {
		return nil, ErrDamaged
	}
	return dst[:length], nil
}

// joiner is the state of a Join. Any inconsistency sets corrupt permanently.
type joiner struct {
	out, texts []byte // unwritten output and unread input
	corrupt    bool
}

func (j *joiner) number(from *[]byte) uint64 {
	n, length := binary.Uvarint(*from)
	if length <= 0 {
		j.corrupt = true
		return 0
	}
	*from = (*from)[length:]
	return n
}

func (j *joiner) take(from *[]byte, n uint64) (front []byte) {
	if n > uint64(len(*from)) {
		j.corrupt = true
		return nil
	}
	front, *from = (*from)[:n], (*from)[n:]
	return front
}

func (j *joiner) put(b []byte) {
	j.corrupt = j.corrupt || len(b) > len(j.out)
	j.out = j.out[copy(j.out, b):]
}

func (j *joiner) fill(shape []byte) {
	for !j.corrupt {
		at := bytes.IndexByte(shape, separator)
		if at < 0 {
			j.put(shape)
			return
		}
		end := bytes.IndexByte(j.texts, separator)
		if j.corrupt = end < 0; !j.corrupt {
			j.put(shape[:at])
			j.put(j.texts[:end])
			shape, j.texts = shape[at+1:], j.texts[end+1:]
		}
	}
}
