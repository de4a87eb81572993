// Package lint is a test of the repository: package boundaries, comments, project rules that the compiler does
// not check, and the requirement marks of comments. It has no code of its own; run it with
//
//	go test ./internal/dev/lint
//
// A dispute about style is settled by changing this test.
package lint
