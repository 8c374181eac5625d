// Package blob keeps large files that never change, by their SHA-256: on every node of the cluster, or in a bucket.
//
// It owns one directory. Run fetches what the node lacks and removes what nobody wants, on the caller's goroutine; it
// sleeps while there is neither.
//
// # Invariants
//
//   - A file has its name only when it is complete, has the hash of that name, and is synced.
//   - No byte is returned whose checksum is wrong. A damaged copy is removed and fetched again, and read elsewhere meanwhile.
//   - Put returns when the bucket has the file, or nodes in more than half of the zones, and two nodes if there are two.
//   - A file that nobody has wanted yet stays for an hour: its description may be on its way.
//   - Memory does not grow with the size of a file.
//
// Which files there are is not its business: the caller says so with Want. All methods may be called from any goroutine.
// ../FORMAT.md has the bytes.
//
//	ref, err := store.Put(ctx, blob.Ref{SHA256: sum, Size: size}, body)
//	store.Want([]blob.Ref{ref}) // on every node
//	r := store.Open(ctx, ref)
//	defer r.Close()
package blob
