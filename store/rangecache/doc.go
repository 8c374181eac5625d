// Package rangecache reads byte ranges of objects in a bucket, and keeps them in a directory of bounded size.
//
// The directory is disposable: nothing in it is synced or survives a restart, and a failure to write only costs another
// request. Callers verify all bytes, including cached ones.
//
// Requests are limited in number and duration. After a slow failure, further ones fail at once for a few seconds with the same
// error, so that queries do not pile up behind an unresponsive bucket.
package rangecache
