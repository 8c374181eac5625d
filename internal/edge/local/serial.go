package local

import "sync"

// serial handles items in order, on a goroutine that exists only while there are any. Its callers bound their number.
type serial[T any] struct {
	handle  func(T)
	running sync.WaitGroup

	mu     sync.Mutex
	items  []T
	active bool
}

func (s *serial[T]) push(item T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(s.items, item)
	if !s.active {
		s.active = true
		s.running.Go(s.run)
	}
}

func (s *serial[T]) run() {
	for {
		s.mu.Lock()
		if len(s.items) == 0 {
			s.active = false
			s.mu.Unlock()
			return
		}
		item := shift(&s.items)
		s.mu.Unlock()
		s.handle(item)
	}
}

// shift removes and returns the first item of a list.
func shift[T any](list *[]T) T {
	item := (*list)[0]
	clear((*list)[:1])
	if *list = (*list)[1:]; len(*list) == 0 {
		*list = nil
	}
	return item
}
