// Package transfer has what travels between a cluster and the program that backs it up or restores it, and between nodes on
// that occasion: the bodies of requests, and streams for what is large. internal/features/backup/FORMAT.md has the bytes.
//
// A stream is a sequence of items, each a head in JSON and any number of bytes. It says where it ends, so that nobody takes a
// part for the whole, and it can end with the error of its sender.
//
//	w := transfer.NewWriter(conn)
//	err = w.End(w.Item(head, body))
//
//	r := transfer.NewReader(conn)
//	for r.Next(&head) { _, err = io.Copy(file, r) }
//	err = r.Err()
package transfer
