package states

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const noQuorum = "no quorum"

func TestImpairedRegionFailsOverAndBack(t *testing.T) {
	w := three(Options{})
	w.peer("us-east").fault = noQuorum
	for _, d := range []time.Duration{11 * time.Second, 5 * time.Minute} {
		w.run(d)
		w.expectFailover("us-east")
	}
	for _, p := range w.peers {
		if s := p.decisionFor("us-east"); !strings.Contains(s.Reason, noQuorum) || s.Impairment != noQuorum {
			t.Errorf("%s does not report the fault: %+v", p.name, s)
		}
	}
	if m := w.peer("eu-west").machine; !slices.Contains(m.Silent(), "us-east") {
		t.Error("jobs wait for the impaired region")
	}
	w.heal()
	w.run(25 * time.Second)
	if s := w.peer("eu-west").decisionFor("us-east"); s.State != Returning {
		t.Errorf("before HomeAfter: %s", s)
	}
	w.run(10 * time.Second)
	w.expectAllUp("after the recovery")
	w.check(t)
}

func TestFaultsThatCauseNoFailover(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"repeated elections": func(w *world) {
			for range 10 {
				w.peer("us-east").fault = noQuorum
				w.run(6 * time.Second)
				w.heal()
				w.run(time.Second)
			}
		},
		"an isolated broker in each region": func(w *world) {
			for _, p := range w.peers {
				p.minority = noQuorum
			}
		},
		"all regions fail, and recover one by one": func(w *world) {
			for _, fault := range []string{noQuorum, ""} {
				for _, p := range w.peers {
					p.fault = fault
					w.run(3 * time.Second)
				}
				w.run(time.Minute)
			}
		},
		"a slow start": func(w *world) {
			for _, p := range w.peers {
				p.start()
			}
			w.peer("us-east").fault = noQuorum
			w.run(13 * time.Second)
			w.heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := three(Options{})
			fault(w)
			w.run(time.Minute)
			if w.term != 0 {
				w.fail("there was a failover")
			}
			w.expectAllUp("in the end")
			w.check(t)
		})
	}
}

func TestImpairedRegionIsNoFailoverTarget(t *testing.T) {
	w := newWorld(7, Config{Regions: all})
	w.heal()
	w.run(20 * time.Second)
	w.peer("eu-west").fault = noQuorum
	w.peer("us-east").crash()
	w.run(15 * time.Second)
	if s := w.peer("us-west").decisionFor("us-east"); s.StandIn != "ap-south" || w.decisions["us-east"] != 2 { // joining counts as one
		t.Errorf("after %d decisions: %s", w.decisions["us-east"], s)
	}
}

func TestImpairedRegionOfTwoFollowsOnSilence(t *testing.T) {
	for alone, want := range map[bool]State{false: Suspect, true: Down} {
		w := newWorld(7, Config{Regions: all[:2], Terms: Options{Alone: alone}})
		w.heal()
		w.run(20 * time.Second)
		w.peer("us-east").fault = noQuorum
		w.run(time.Minute)
		if s := w.peer("eu-west").decisionFor("us-east"); s.State != want || !strings.Contains(s.Reason, noQuorum) {
			t.Errorf("alone %v: %s", alone, s)
		}
	}
}

func TestForcedFailoverOutlastsFailoverRegion(t *testing.T) {
	w := three(Options{})
	w.term++
	w.peer("eu-west").decide(Decision{Region: "us-east", State: Down, StandIn: "eu-west", Term: w.term, Forced: true})
	w.run(2 * time.Minute)
	w.expectFailover("us-east")
	w.peer("eu-west").crash()
	w.run(2 * time.Minute)
	if s := w.peer("us-east").decisionFor("us-east"); s.State != Down || s.StandIn != "ap-south" {
		t.Error(s)
	}
	w.check(t)
}
