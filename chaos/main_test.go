package chaos

import (
	"testing"

	"geomq/geotest/sidebyside"
)

func TestMain(m *testing.M) { sidebyside.Run(m, sidebyside.All) }
