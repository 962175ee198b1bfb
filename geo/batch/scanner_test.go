package batch

import (
	"bytes"
	"slices"
	"testing"
)

func FuzzSubjectScanner(f *testing.F) {
	long := bytes.Repeat([]byte{0x80}, MaxSubject)
	request := AppendMessages(nil, []Message{
		{Subject: []byte("orders.a"), Header: []byte("header"), Body: long}, {}, {Subject: long}, {Subject: append(long, 'x')}, {Subject: []byte("b")},
	})
	for _, size := range []uint16{1, 2, 7, 1 << 15} {
		f.Add(request, size)
	}
	f.Add(long, uint16(3))
	f.Fuzz(func(t *testing.T, request []byte, size uint16) {
		var scanner SubjectScanner
		var got, want []string
		for piece := range slices.Chunk(request, max(int(size), 1)) {
			scanner.Scan(piece, func(subject []byte) { got = append(got, string(subject)) })
		}
		messages, err := DecodeMessages(nil, request)
		for _, m := range messages {
			if len(m.Subject) > 0 && len(m.Subject) <= MaxSubject {
				want = append(want, string(m.Subject))
			}
		}
		if err == nil && !slices.Equal(got, want) {
			t.Errorf("found %.20q, want %.20q", got, want)
		}
	})
}
