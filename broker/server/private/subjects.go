package private

import (
	"reflect"
	"unsafe"
)

// subjectIndex is a store's tree of subjects. Its element type is unexported, so its methods are called by reflection.
// The caller must hold the store's lock.
type subjectIndex struct{ tree reflect.Value }

// isSubjectIndex reports whether t has the methods of the tree, with elements like subjectCount.
func isSubjectIndex(t reflect.Type) bool {
	find, _ := t.MethodByName("Find")
	insert, _ := t.MethodByName("Insert")
	iterate, _ := t.MethodByName("IterFast")
	match, _ := t.MethodByName("Match")
	if find.Type == nil || insert.Type == nil || iterate.Type == nil || match.Type == nil || insert.Type.NumIn() != 3 || iterate.Type.NumIn() != 2 {
		return false
	}
	count := insert.Type.In(2)
	name := reflect.TypeFor[[]byte]()
	boolean := reflect.TypeFor[bool]()
	return sameLayout(count, reflect.TypeFor[subjectCount]()) &&
		match.Type == reflect.FuncOf([]reflect.Type{t, name, reflect.FuncOf([]reflect.Type{name, reflect.PointerTo(count)}, nil, false)}, nil, false) &&
		find.Type == reflect.FuncOf([]reflect.Type{t, name}, []reflect.Type{reflect.PointerTo(count), boolean}, false) &&
		iterate.Type.In(1) == reflect.FuncOf([]reflect.Type{name, reflect.PointerTo(count)}, []reflect.Type{boolean}, false)
}

// find returns the count of a subject, which may be modified, or nil.
func (x subjectIndex) find(subject []byte) *subjectCount {
	return (*subjectCount)(x.tree.MethodByName("Find").Call([]reflect.Value{reflect.ValueOf(subject)})[0].UnsafePointer())
}

func (x subjectIndex) insert(subject []byte, c subjectCount) {
	insert := x.tree.MethodByName("Insert")
	insert.Call([]reflect.Value{reflect.ValueOf(subject), reflect.NewAt(insert.Type().In(1), unsafe.Pointer(&c)).Elem()})
}

// match calls each for the subjects that match filter.
func (x subjectIndex) match(filter string, each func(subject []byte, c *subjectCount)) {
	match := x.tree.MethodByName("Match")
	match.Call([]reflect.Value{reflect.ValueOf([]byte(filter)), reflect.NewAt(match.Type().In(1), unsafe.Pointer(&each)).Elem()})
}

// total returns the sum of all counts.
func (x subjectIndex) total() (sum uint64) {
	add := func(_ []byte, c *subjectCount) bool {
		sum += c.total
		return true
	}
	iterate := x.tree.MethodByName("IterFast")
	iterate.Call([]reflect.Value{reflect.NewAt(iterate.Type().In(0), unsafe.Pointer(&add)).Elem()})
	return sum
}
