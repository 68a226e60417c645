// Package pgtext adapts text to the limits of Postgres and of the database's encoding.
package pgtext

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const escapeLen = len(`\u0000`)

// JSON prepares a document for jsonb. It replaces the zero character, which jsonb cannot hold, with
// U+FFFD. It also decodes the escapes of non-ASCII characters: Postgres would convert those to the
// database's encoding even on a connection that converts no other text.
func JSON(in json.RawMessage) json.RawMessage {
	if !bytes.Contains(in, []byte(`\u`)) {
		return in
	}
	out := make([]byte, 0, len(in))
	for len(in) > 0 {
		r, size := unescape(in)
		switch {
		case r == 0:
			out = utf8.AppendRune(out, utf8.RuneError)
		case r >= utf8.RuneSelf:
			out = utf8.AppendRune(out, r)
		default:
			out = append(out, in[:size]...)
		}
		in = in[size:]
	}
	return out
}

// unescape decodes the Unicode escape at the start of JSON text. If there is none, it returns -1
// and the number of bytes to skip.
func unescape(in []byte) (r rune, size int) {
	if in[0] != '\\' {
		return -1, 1
	}
	r = codeUnit(in)
	if r < 0 {
		return -1, min(2, len(in))
	}
	if pair := utf16.DecodeRune(r, codeUnit(in[escapeLen:])); pair != utf8.RuneError {
		return pair, 2 * escapeLen
	}
	if utf16.IsSurrogate(r) {
		return -1, escapeLen
	}
	return r, escapeLen
}

// codeUnit returns the value of a leading \uXXXX, or -1.
func codeUnit(in []byte) rune {
	if len(in) < escapeLen || !bytes.HasPrefix(in, []byte(`\u`)) {
		return -1
	}
	n, err := strconv.ParseUint(string(in[2:escapeLen]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}

// Copy stores rows in a transaction that the statement begin opens. If the database's encoding
// cannot hold a value, Copy rewrites that value in rows, with characters spelled like <U+65E5>, so
// that the batch is not lost. It is for tables that have no quarantine.
func Copy(ctx context.Context, conn *pgx.Conn, begin, table string, columns []string, rows [][]any) error {
	store := func() error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{table}, columns, pgx.CopyFromRows(rows))
			return err
		})
	}
	if err := store(); !isEncodingError(err) {
		return err
	}
	known := map[string]string{}
	adapt := func(text string) string {
		if _, ok := known[text]; !ok {
			known[text] = storable(ctx, conn, text)
		}
		return known[text]
	}
	for _, row := range rows {
		for i, value := range row {
			switch value := value.(type) {
			case string:
				row[i] = adapt(value)
			case json.RawMessage:
				row[i] = json.RawMessage(adapt(string(value)))
			}
		}
	}
	return store()
}

// storable returns text unchanged, or spelled in ASCII if Postgres rejects its characters.
func storable(ctx context.Context, conn *pgx.Conn, text string) string {
	var ascii strings.Builder
	for _, r := range text {
		if r < utf8.RuneSelf {
			ascii.WriteRune(r)
		} else {
			fmt.Fprintf(&ascii, "<%U>", r)
		}
	}
	if ascii.String() == text {
		return text
	}
	if _, err := conn.Exec(ctx, "SELECT $1::text", text); isEncodingError(err) {
		return ascii.String()
	}
	return text // any other error recurs when the rows are stored
}

func isEncodingError(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.Code == "22P05" || pg.Code == "22021") // untranslatable_character, character_not_in_repertoire
}
