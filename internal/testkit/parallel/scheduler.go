package parallel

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
	// All is a parallelism high enough for every test, which leaves scheduling to Deploy. Such packages run one at a time.
	All = 1000
	// minBrokers may always run at once, and maxBrokers if the machine is idle.
	minBrokers, maxBrokers = 8, 40
	// sampleInterval is how long CPU use is sampled before more brokers start, so that the previous ones show. Then
	// brokersPerSample brokers, or one deployment, may start.
	sampleInterval, brokersPerSample = 150 * time.Millisecond, 4
	// minIdle is the idle CPU fraction required to start more.
	minIdle = 0.1
	// defaultPriority is the priority that Linux reports for a process without nice.
	defaultPriority = 20
)

// scheduler admits the deployments of a package's tests.
var scheduler = struct {
	sync.Mutex
	next     *sync.Cond
	long     map[string]bool // keyed by name, because retaining a test retains everything that any test started
	waiting  []int           // their ranks
	sampling bool            // one of them is sampling CPU use
	free     int             // brokers that may start without another sample
	running  int             // brokers
}{long: map[string]bool{}}

func init() { scheduler.next = sync.NewCond(&scheduler.Mutex) }

// Long is t.Parallel for a test that waits ten seconds or more. It is scheduled first, so that it does not run alone at
// the end.
func Long(t *testing.T) {
	scheduler.Lock()
	scheduler.long[t.Name()] = true
	scheduler.Unlock()
	t.Parallel()
}

// Deploy blocks until the machine has capacity for that many brokers, and reserves it until the test ends. Many
// deployments run at once if they are idle, and few on a busy machine, where brokers would miss deadlines. Long tests
// go first, then larger deployments.
func Deploy(t testing.TB, brokers int) {
	t.Helper()
	SkipUnlessSampled(t)
	scheduler.Lock()
	defer scheduler.Unlock()
	rank := brokers
	if scheduler.long[t.Name()] {
		rank += maxBrokers
	}
	scheduler.waiting = append(scheduler.waiting, rank)
	for scheduler.sampling || rank < slices.Max(scheduler.waiting) {
		scheduler.next.Wait()
	}
	scheduler.sampling = true
	for scheduler.running > 0 && scheduler.running+brokers > minBrokers && brokers > scheduler.free {
		scheduler.Unlock()
		full := busy()
		scheduler.Lock()
		if !full && scheduler.running < maxBrokers {
			scheduler.free = max(brokers, brokersPerSample)
		}
	}
	scheduler.free = max(scheduler.free-brokers, 0)
	scheduler.sampling = false
	i := slices.Index(scheduler.waiting, rank)
	scheduler.waiting = slices.Delete(scheduler.waiting, i, i+1)
	scheduler.running += brokers
	scheduler.next.Broadcast()
	t.Cleanup(func() {
		scheduler.Lock()
		defer scheduler.Unlock()
		scheduler.running -= brokers
	})
}

// busy samples CPU use. It returns false if that is not possible.
func busy() bool {
	idle, all, err := cpuTimes()
	<-time.After(sampleInterval)
	idleNow, allNow, errNow := cpuTimes()
	return err == nil && errNow == nil && float64(idleNow-idle) < minIdle*float64(allNow-all)
}

// cpuTimes returns the idle and total CPU time since boot. Time used by niced processes counts as idle unless this
// process is niced too.
func cpuTimes() (idle, all uint64, err error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	var user, nice, system, rest, disk, interrupts, soft, stolen uint64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &rest, &disk, &interrupts, &soft, &stolen)
	idle = rest + disk
	all = idle + user + nice + system + interrupts + soft + stolen
	if priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0); priority >= defaultPriority { // 0 after an error
		idle += nice
	}
	return idle, all, err
}
