// Package precedence is a queue of two classes: what is urgent passes what is bulk,
// and bulk is never starved.
//
// It owns what it was given until that is popped, and no goroutine. It is not safe
// for concurrent use: its owner holds a lock, or is the only one who uses it.
//
// Invariants:
//
//   - Within a class the order is that of Push.
//   - Urgent entries come before bulk, but while bulk waits, one of its entries comes
//     after every three urgent ones.
//   - Bulk fills at most three quarters of the bound, so there is always room for urgent
//     entries.
//
// It knows nothing about messages: the caller says what is urgent.
//
//	var q precedence.Queue[[]byte]
//	ok := q.Push(body, len(body), urgent, bytesMax) // false: no room
//	for size, ok := q.Next(); ok && size <= left; size, ok = q.Next() {
//		left -= size
//		frame = append(frame, q.Pop()...)
//	}
package precedence
