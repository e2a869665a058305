/** Prevents concurrent runs of `call`. A call with `force` during a run schedules one more run. */
export function singleFlight(call: () => Promise<void>): (force: boolean) => Promise<void> {
  let isRunning = false;
  let again = false;
  return async (force) => {
    if (isRunning) {
      again ||= force;
      return;
    }
    isRunning = true;
    try {
      do {
        again = false;
        await call();
      } while (again);
    } finally {
      isRunning = false;
    }
  };
}
