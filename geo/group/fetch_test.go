package group

import (
	"errors"
	"testing"
	"time"
)

func TestParseFetchRequest(t *testing.T) {
	for text, want := range map[string]Fetch{
		"":                                {Batch: 1},
		"{}":                              {Batch: 1},
		`{"batch":10,"filter":"a > 5"}`:   {Batch: 10, Filter: "a > 5"},
		`{"batch":1000,"expires":"600s"}`: {Batch: 1000, Expires: "600s"},
	} {
		got, expires, err := ParseFetch([]byte(text))
		if err != nil || got != want || expires != map[bool]time.Duration{true: MaxFetch, false: DefaultFetch}[want.Expires != ""] {
			t.Errorf("%s: %+v, %s, %v", text, got, expires, err)
		}
	}
	for _, text := range []string{"10", "x", `{"btch":1}`, `{"batch":-1}`, `{"batch":1001}`, `{"expires":"soon"}`, `{"expires":"-1s"}`} {
		if got, _, err := ParseFetch([]byte(text)); !errors.Is(err, ErrFetch) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}
