package mirror

import (
	"os"
	"testing"
)

// TestMain creates the shared compressors before any test runs in fake time, because objects created inside a synctest
// bubble cannot be used outside it.
func TestMain(m *testing.M) {
	for _, c := range codecs {
		packed := c.compress(nil, make([]byte, 1000))
		if _, err := c.decompress(nil, packed, 1000); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
