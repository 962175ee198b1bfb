package configs

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"geomq/geo"
)

func TestMarshalBriefRoundTrip(t *testing.T) {
	t.Parallel()
	for _, file := range exampleFiles(t) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		c, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		brief, err := c.MarshalBrief(map[string]string{"": "above\nall", "logs": "what is kept", "logs[].topics": "subjects"})
		if err != nil {
			t.Fatal(err)
		}
		again, err := Parse(brief)
		if err != nil {
			t.Fatalf("%s:\n%s\n%v", file, brief, err)
		}
		if !reflect.DeepEqual(again, c) {
			t.Errorf("%s reads back as\n%+v, not\n%+v", file, again, c)
		}
		if full, _ := c.Marshal(); len(brief) > len(full)*2/3 {
			t.Errorf("%s is hardly shorter than with all defaults:\n%s", file, brief)
		}
		if !strings.HasPrefix(string(brief), "# above\n# all\n") || len(c.Logs) > 0 && !strings.Contains(string(brief), "\n\n# what is kept\nlogs:") {
			t.Errorf("%s is missing its comments:\n%s", file, brief)
		}
	}
}

// Names that YAML would parse as another type are quoted.
func ExampleConfig_MarshalBrief() {
	c := Defaults()
	c.Region, c.Node, c.Data = "1e3", "true", "/var/lib/geomq"
	c.Logs = []Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	text, err := c.MarshalBrief(map[string]string{"data": "Everything the node keeps."})
	fmt.Println(string(text), err)
	// Output:
	// region: "1e3"
	// node: "true"
	//
	// # Everything the node keeps.
	// data: /var/lib/geomq
	// logs:
	//   - name: ORDERS
	//     topics: ["orders.>"]
	//  <nil>
}
