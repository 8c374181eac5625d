// Package workqueue replaces a go statement for many short tasks that start together.
//
// A goroutine for each task costs its creation and a stack that is not in the processor's cache. A [Queue] runs such tasks one
// after another on a few goroutines. A task may still block for any time: while tasks wait, a spare goroutine is runnable, and it
// takes them over as soon as the scheduler has a free core. An empty queue has no goroutine.
package workqueue

import "sync"

// keptMax is the capacity up to which an empty queue keeps its memory.
const keptMax = 4096

// Queue starts tasks in the order in which they were added. The zero value is ready. It is safe for concurrent use.
type Queue[T any] struct {
	mu      sync.Mutex
	tasks   []task[T]
	head    int // of tasks; those before it have been taken
	pending int // goroutines that have not begun; at least one while a task waits
}

type task[T any] struct {
	run func(T)
	arg T
}

// Go calls run(arg) on another goroutine. It does not block.
func (q *Queue[T]) Go(run func(T), arg T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tasks = append(q.tasks, task[T]{run, arg})
	if q.pending == 0 {
		q.startLocked()
	}
}

func (q *Queue[T]) startLocked() {
	q.pending++
	go q.work()
}

func (q *Queue[T]) work() {
	q.mu.Lock()
	q.pending--
	// Each goroutine starts two. If all tasks block, their number doubles with each pass of the scheduler.
	spares := 2
	for q.head < len(q.tasks) {
		t := q.takeLocked()
		for ; spares > 0 && q.pending < len(q.tasks)-q.head; spares-- {
			q.startLocked()
		}
		spares = 0
		q.mu.Unlock()
		t.run(t.arg)
		q.mu.Lock()
	}
	q.mu.Unlock()
}

func (q *Queue[T]) takeLocked() task[T] {
	t := q.tasks[q.head]
	q.tasks[q.head] = task[T]{}
	q.head++
	switch rest := len(q.tasks) - q.head; {
	case rest == 0 && cap(q.tasks) > keptMax:
		q.tasks = nil
		q.head = 0
	case rest < q.head: // otherwise a queue that is never empty would grow for ever
		copy(q.tasks, q.tasks[q.head:])
		clear(q.tasks[q.head:])
		q.tasks = q.tasks[:rest]
		q.head = 0
	}
	return t
}
