package sidebyside

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	// All is a parallelism high enough for every test, which leaves scheduling to Deploy.
	All = 1000
	// minBrokers may always run at once, and maxBrokers if the machine is idle.
	few, most = 8, 56
	// sampleInterval is how long CPU use is sampled before more brokers start, so that the previous ones show. Then
	// brokersPerSample brokers, or one deployment, may start.
	look, perLook = 150 * time.Millisecond, 4
	// minIdle is the idle CPU fraction required to start more.
	spare = 0.1
	// defaultPriority is the priority that Linux reports for a process without nice.
	usualPriority = 20
)

// scheduler admits the deployments of a package's tests.
var turns = struct {
	sync.Mutex
	next    *sync.Cond
	long    map[string]bool // by name, because retaining a test retains everything that any test started
	waiting []int           // their ranks
	looking bool            // one of them is sampling CPU use
	free    int             // brokers that may start without another sample
	running int             // brokers
}{long: map[string]bool{}}

func init() { turns.next = sync.NewCond(&turns.Mutex) }

// Long is t.Parallel for a test that waits ten seconds or more. It is scheduled first, so that it does not run alone at
// the end.
func Long(t *testing.T) {
	turns.Lock()
	turns.long[t.Name()] = true
	turns.Unlock()
	t.Parallel()
}

// Deploy blocks until the machine has capacity for that many brokers, and reserves it until the test ends. Many
// deployments run at once if they are idle, and few on a busy machine, where brokers would miss deadlines. Long tests
// go first, then larger deployments.
func Deploy(t testing.TB, brokers int) {
	t.Helper()
	RealNodes(t)
	turns.Lock()
	defer turns.Unlock()
	rank := brokers
	if turns.long[t.Name()] {
		rank += most
	}
	turns.waiting = append(turns.waiting, rank)
	for turns.looking || rank < slices.Max(turns.waiting) {
		turns.next.Wait()
	}
	turns.looking = true
	for turns.running > 0 && turns.running+brokers > few && brokers > turns.free {
		turns.Unlock()
		full := busy()
		turns.Lock()
		if !full && turns.running < most {
			turns.free = max(brokers, perLook)
		}
	}
	turns.free = max(turns.free-brokers, 0)
	turns.looking = false
	i := slices.Index(turns.waiting, rank)
	turns.waiting = slices.Delete(turns.waiting, i, i+1)
	turns.running += brokers
	turns.next.Broadcast()
	t.Cleanup(func() {
		turns.Lock()
		defer turns.Unlock()
		turns.running -= brokers
	})
}

// busy samples CPU use. It returns false if that is not possible.
func busy() bool {
	idle, all, err := processors()
	<-time.After(look)
	idleNow, allNow, errNow := processors()
	return err == nil && errNow == nil && float64(idleNow-idle) < spare*float64(allNow-all)
}

// cpuTimes returns the idle and total CPU time since boot. Time used by niced processes counts as idle unless this
// process is niced too.
func processors() (idle, all uint64, err error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	var user, nice, system, rest, disk, interrupts, soft, stolen uint64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &rest, &disk, &interrupts, &soft, &stolen)
	idle = rest + disk
	all = idle + user + nice + system + interrupts + soft + stolen
	if priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0); priority >= usualPriority { // 0 after an error
		idle += nice
	}
	return idle, all, err
}
