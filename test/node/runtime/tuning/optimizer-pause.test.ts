import { spawnSync } from 'node:child_process'
import { test } from 'tap'

/** Prints whether V8 has optimized a hot function during a pause, after it, and during a second pause. */
const program = `
  import { optimizerPauseMs, pauseOptimizer } from '${import.meta.resolve('#node/runtime/tuning/optimizer-pause.js')}';
  function mix(a, b) { return (Math.imul(a, 31) + (b ^ (a >>> 3))) | 0 }
  function run() {
    let sum = 0;
    for (let call = 0; call < 100000; call++) sum = mix(sum, call);
    console.log(%ActiveTierIsTurbofan(mix));
  }
  %NeverOptimizeFunction(run);
  pauseOptimizer();
  run();
  // Timers of one length fire in order, so this one follows the end of the pause.
  await new Promise((resolve) => setTimeout(resolve, optimizerPauseMs));
  run();
  pauseOptimizer();
  run();`

test('hot code is optimized only after the pause, and stays optimized during the next one', async (t) => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-maglev', '--input-type=module']
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, '--eval', program], { env: {}, encoding: 'utf8' })
  t.equal(stderr, '', 'V8 recognizes the flags')
  t.equal(stdout, 'false\ntrue\ntrue\n')
})
