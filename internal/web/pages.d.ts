// SPDX-License-Identifier: Apache-2.0

// The types that exist only in the browser. Those of the API are generated into types.d.ts.

type Params = Record<string, string | number | boolean | undefined>;
type Child = Node | string | number | false | null | undefined | Child[];
type Page = (params: Record<string, string>, session: Session) => Promise<Child>;

/** A run or an attempt. */
type Span = Pick<Run, 'state' | 'start' | 'end' | 'exitCode' | 'diagnosis' | 'neverStarted'>;

/** What a response says about its own gaps. */
type Coverage = Pick<RunList, 'warnings' | 'gaps'>;

/** A line of a merged log, or of one container's. */
type Line = Omit<LogLine, 'source'> & Partial<LogLine>;
