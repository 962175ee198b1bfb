package logdef

import (
	"errors"
	"testing"
)

func TestRangesInMetadata(t *testing.T) {
	for _, text := range []string{"", "1-1", "5-9,12-12", "1-18446744073709551614"} {
		if set, err := ParseRanges(text); err != nil || FormatRanges(set) != text {
			t.Errorf("%q is read as %v, %v", text, set, err)
		}
	}
	for _, text := range []string{",", "1", "1-", "-1", "0-5", "9-5", "5-9,9-12", "5-9,1-2", "1-18446744073709551615", "1-2,", "a-b"} {
		if set, err := ParseRanges(text); !errors.Is(err, ErrMetadata) {
			t.Errorf("%q is read as %v, %v", text, set, err)
		}
	}
}

func FuzzRanges(f *testing.F) {
	f.Add("5-9,12-12")
	f.Add("1-18446744073709551615")
	f.Fuzz(func(t *testing.T, text string) {
		set, err := ParseRanges(text)
		if err != nil {
			return
		}
		if again, err := ParseRanges(FormatRanges(set)); err != nil || again.Len() != set.Len() {
			t.Errorf("%q is %v, then %v, %v", text, set, again, err)
		}
	})
}
