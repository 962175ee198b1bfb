package states

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit/script"
)

// TestScripts runs the scripts in testdata/scripts. The first line names the regions, which start out healthy. The
// output is each change of a region's state, with the observers if they disagree.
func TestScripts(t *testing.T) {
	script.Play(t, "scripts", func() script.Handler { return new(deployment).handle })
}

type deployment struct {
	*world
	output []string
}

func (d *deployment) handle(line script.Line) []string {
	if line.At(0) == "regions" {
		d.begin(line)
	} else {
		d.apply(line)
	}
	output := d.regionStates()
	changes := slices.DeleteFunc(slices.Clone(output), func(s string) bool { return slices.Contains(d.output, s) })
	d.output = output
	return changes
}

func (d *deployment) begin(line script.Line) {
	is := func(name string) bool { return line.Text(name, "") != "" }
	cfg := Config{Regions: regionsOf(line.From(1)), Witnesses: regionsOf(line.Text("witness", "")),
		Terms: Options{Manual: is("manual"), Stay: is("stay"), Alone: is("alone")}}
	d.world = newWorld(7, cfg)
	d.ordered = map[geo.Region]bool{}
	for _, p := range d.peers {
		if string(p.name) != line.Text("unstarted", "") {
			p.start()
		}
	}
	d.run(20 * time.Second)
}

func (d *deployment) apply(line script.Line) {
	if line.At(0) == "after" {
		d.run(script.Duration(line.At(1)))
		return
	}
	region, last := geo.Region(line.At(0)), line.At(len(line.Words)-1)
	other := geo.Region(last)
	switch what := strings.TrimSuffix(line.From(1), " "+last); what {
	case "is":
		if last == "lost" {
			d.peer(region).crash()
		} else {
			d.peer(region).start()
		}
	case "loses":
		d.cut[pair(region, other)] = true
	case "reaches":
		delete(d.cut, pair(region, other))
	case "hands over to":
		d.term++
		d.ordered[region] = true
		d.peer(region).decide(Decision{Region: region, State: Drained, Term: d.term, StandIn: other, Since: time.Unix(5, 0)})
	default:
		panic("unknown event: " + what)
	}
}

// regionStates returns each region's state as seen by the running voters.
func (d *deployment) regionStates() (output []string) {
	for _, region := range d.cfg.Regions {
		by := map[string][]string{}
		var texts []string
		for _, p := range d.peers {
			if p.machine == nil {
				continue
			}
			text := p.decisionFor(region).String()
			if by[text] == nil {
				texts = append(texts, text)
			}
			by[text] = append(by[text], string(p.name))
		}
		for _, text := range texts {
			if len(texts) > 1 {
				text = fmt.Sprintf("%s: %s", strings.Join(by[text], ", "), text)
			}
			output = append(output, text)
		}
	}
	return output
}

func regionsOf(text string) (all []geo.Region) {
	for name := range strings.FieldsSeq(text) {
		all = append(all, geo.Region(name))
	}
	return all
}
