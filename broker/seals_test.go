package broker

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"geomq/broker/log/storage"
	"geomq/geo"
)

func TestSealCodec(t *testing.T) {
	for _, s := range []geo.Seal{sealOf(0), sealOf(7, 7169, 7170, 8192), sealOf(1 << 40)} {
		b := storage.EncodeSeal(s)
		got, err := storage.DecodeSeal(b)
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %+v, %v, want %+v", got, err, s)
		}
		for i := range b {
			for _, damaged := range [][]byte{b[:i], flipped(b, i)} {
				if _, err := storage.DecodeSeal(damaged); !errors.Is(err, storage.ErrSeal) {
					t.Fatalf("corruption at byte %d was not detected: %v", i, err)
				}
			}
		}
	}
}

func flipped(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 0x10
	return b
}

func FuzzSeal(f *testing.F) {
	f.Add(storage.EncodeSeal(sealOf(0)))
	f.Add(storage.EncodeSeal(sealOf(7, 7169, 7170, 8192)))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := storage.DecodeSeal(b); err == nil && !bytes.Equal(storage.EncodeSeal(s), b) {
			// Varints may be non-minimal, so compare the decoded values.
			again, err := storage.DecodeSeal(storage.EncodeSeal(s))
			if err != nil || !reflect.DeepEqual(again, s) {
				t.Fatalf("%+v became %+v, %v", s, again, err)
			}
		}
	})
}
