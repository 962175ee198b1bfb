package batch

// SubjectScanner finds the subjects of a request that arrives in pieces, without keeping its messages. It does not validate the
// request, and skips subjects that exceed MaxSubject. The zero value is at the start of a request.
type SubjectScanner struct {
	numbers int    // the varints that have ended: the version, the count, and then three lengths for each message
	number  uint64 // the current varint so far
	shift   uint
	left    uint64 // the bytes that remain of the current text
	wanted  bool   // that text is a subject
	subject []byte
}

// Scan consumes the next piece, and calls found for each subject that ends in it. found must not keep its argument.
func (s *SubjectScanner) Scan(piece []byte, found func(subject []byte)) {
	for len(piece) > 0 {
		if s.left == 0 {
			s.scanNumber(piece[0])
			piece = piece[1:]
			continue
		}
		n := min(s.left, uint64(len(piece)))
		s.left -= n
		if s.wanted {
			s.subject = append(s.subject, piece[:n]...)
		}
		if s.wanted && s.left == 0 {
			found(s.subject)
		}
		piece = piece[n:]
	}
}

func (s *SubjectScanner) scanNumber(b byte) {
	const frameNumbers, texts = 2, 3
	s.number |= uint64(b&0x7f) << s.shift
	s.shift += 7
	if b >= 0x80 {
		return
	}
	if s.numbers >= frameNumbers {
		s.left = s.number
		s.wanted = (s.numbers-frameNumbers)%texts == 0 && s.left <= MaxSubject
		s.subject = s.subject[:0]
	}
	s.numbers++
	s.number = 0
	s.shift = 0
}
